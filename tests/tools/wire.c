/* SPDX-License-Identifier: MIT */
/* wire PREFIX N: the network between hosts 1 to N, as a program.
 *
 * Host K's cable ends here as interface PREFIXK; its other end, in the host's
 * network namespace, has the address 02:00:00:00:00:KK. Frames are forwarded
 * between them according to commands on stdin, one per line, each answered with
 * "ok":
 *
 *	cut A B       nothing from A reaches B any more; 0 means all hosts
 *	heal A B      undo that
 *	udp K 0       drop all datagrams to and from K; udp K 1: forward them
 *	tcp K 0       likewise for streams
 *	delay US J    every frame takes US microseconds, and up to J more
 *	rate KBIT     each host can send so many kbit/s; 0: no limit
 *	downlink K KBIT  host K can receive so many kbit/s
 *	queue MS      the length of the queue of such a link; at first 50 ms
 *	peak K BYTES  answer "ok" only if the queue of K has never been longer
 *	loss P        of 1000 frames P are lost
 *	copy P        of 1000 frames P are duplicated
 *	mtu BYTES     longer packets are lost, and nobody is told
 *
 * So a single direction can be cut, and no kernel module is needed. Ends with
 * stdin. */
#include <arpa/inet.h>
#include <errno.h>
#include <linux/ethtool.h>
#include <linux/if_packet.h>
#include <linux/sockios.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "gossip/base/heap.h"

#define PORTS_MAX  32
#define FRAME_MAX  2048
#define FRAMES_MAX 65536 /* under way; more are lost */
#define QUEUE_MS   50
/* Frames wait in a port while this program does not get the processor. The default
 * buffer holds only 100 of them, and TCP does not repeat a reset that is lost. */
#define PORT_BYTES (FRAMES_MAX * FRAME_MAX)

struct frame {
	uint64_t at_us;
	uint64_t order; /* equal times: first in, first out */
	unsigned to;
	size_t len;
	uint8_t bytes[];
};

struct wire {
	unsigned n;
	struct pollfd fds[PORTS_MAX + 1]; /* the last one is stdin */
	bool cut[PORTS_MAX][PORTS_MAX];	  /* [from][to] */
	bool no_udp[PORTS_MAX], no_tcp[PORTS_MAX];
	unsigned delay_us, jitter_us, loss, copy, mtu, kbit, queue_ms;
	uint64_t busy_us[PORTS_MAX]; /* until then the host's link is in use */
	unsigned downlink_kbit[PORTS_MAX];
	uint64_t receiving_us[PORTS_MAX]; /* like busy_us, for the downlink */
	uint64_t peak_bytes[PORTS_MAX];	  /* in the queue of the host's link */
	uint64_t departure_us; /* of the frame that is being forwarded */
	struct heap frames;    /* of struct frame * */
	uint64_t n_frames;
	char line[256];
	size_t n_line;
};

static uint64_t now_us(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

static void die(const char *what)
{
	fprintf(stderr, "wire: %s: %s\n", what, strerror(errno));
	exit(1);
}

/* ---- A heap of frames under way ---- */

static bool is_before(const void *x, const void *y, const void *data)
{
	const struct frame *a = *(struct frame *const *)x;
	const struct frame *b = *(struct frame *const *)y;

	(void)data;
	return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static const struct heap_order by_time = {.size = sizeof(struct frame *),
					  .is_before = is_before};

static uint64_t first_us(const struct wire *w)
{
	return (*(struct frame **)heap_first(&w->frames))->at_us;
}

static void queue(struct wire *w, unsigned to, const uint8_t *bytes, size_t len)
{
	uint64_t at_us = w->departure_us, *busy_us = &w->receiving_us[to];

	if (w->frames.n == FRAMES_MAX ||
	    *busy_us > at_us + (uint64_t)w->queue_ms * 1000)
		return;
	if (w->downlink_kbit[to] != 0)
		at_us = *busy_us = (*busy_us > at_us ? *busy_us : at_us) +
				   len * 8000 / w->downlink_kbit[to];
	struct frame *f = malloc(sizeof(*f) + len);

	if (f == NULL)
		die("memory");
	f->at_us = at_us + w->delay_us;
	if (w->jitter_us > 0)
		f->at_us += (unsigned)rand() % w->jitter_us;
	f->order = w->n_frames++;
	f->to = to;
	f->len = len;
	memcpy(f->bytes, bytes, len);
	heap_push(&w->frames, &by_time, &f);
}

static void send_due(struct wire *w)
{
	while (w->frames.n > 0 && first_us(w) <= now_us()) {
		struct frame *f;

		heap_pop(&w->frames, &by_time, &f);
		/* If the host is down, the frame is lost, as on a real
		 * network. */
		if (send(w->fds[f->to].fd, f->bytes, f->len, MSG_DONTWAIT) <
			    0 &&
		    errno == EMSGSIZE)
			die("a frame larger than the wire");
		free(f);
	}
}

/* ---- Ports ---- */

/* Our packets have no options before the protocol. */
static int protocol_of(const uint8_t *bytes, size_t len)
{
	unsigned type = (unsigned)bytes[12] << 8 | bytes[13];

	return type == ETHERTYPE_IP && len > 23	    ? bytes[23]
	       : type == ETHERTYPE_IPV6 && len > 20 ? bytes[20]
						    : 0;
}

static void carry(struct wire *w, unsigned from, unsigned to,
		  const uint8_t *bytes, size_t len)
{
	int protocol = protocol_of(bytes, len);

	if ((protocol == IPPROTO_UDP && (w->no_udp[from] || w->no_udp[to])) ||
	    (protocol == IPPROTO_TCP && (w->no_tcp[from] || w->no_tcp[to])))
		return;
	if (from == to || w->cut[from][to] || len > ETH_HLEN + w->mtu ||
	    (unsigned)rand() % 1000 < w->loss)
		return;
	queue(w, to, bytes, len);
	if ((unsigned)rand() % 1000 < w->copy)
		queue(w, to, bytes, len);
}

/* Set departure_us for a frame. False: it is lost, because the queue is full. */
static bool depart(struct wire *w, unsigned from, size_t len)
{
	uint64_t now = now_us(), *busy_us = &w->busy_us[from];

	if (w->kbit == 0 || *busy_us < now)
		*busy_us = now;
	if (*busy_us > now + (uint64_t)w->queue_ms * 1000)
		return false;
	if (w->kbit != 0)
		*busy_us += len * 8000 / w->kbit;
	if ((*busy_us - now) * w->kbit / 8000 > w->peak_bytes[from])
		w->peak_bytes[from] = (*busy_us - now) * w->kbit / 8000;
	w->departure_us = *busy_us;
	return true;
}

static void receive(struct wire *w, unsigned from)
{
	uint8_t bytes[FRAME_MAX];
	struct sockaddr_ll addr;

	for (int i = 0; i < 64; i++) {
		socklen_t size = sizeof(addr);
		ssize_t len =
			recvfrom(w->fds[from].fd, bytes, sizeof(bytes),
				 MSG_DONTWAIT, (struct sockaddr *)&addr, &size);

		if (len < ETH_HLEN)
			return;
		if (addr.sll_pkttype == PACKET_OUTGOING ||
		    !depart(w, from, (size_t)len))
			continue;
		unsigned host = bytes[0] == 2 ? bytes[5] : 0;

		for (unsigned to = 0; to < w->n; to++)
			if (host == 0 || host == to + 1)
				carry(w, from, to, bytes, (size_t)len);
	}
}

/* Interfaces must send whole frames with their checksums. */
static void switch_off(int fd, const char *name, unsigned what)
{
	struct ethtool_value value = {.cmd = what};
	struct ifreq r = {.ifr_data = (char *)&value};

	snprintf(r.ifr_name, sizeof(r.ifr_name), "%s", name);
	if (ioctl(fd, SIOCETHTOOL, &r) != 0 && errno != EOPNOTSUPP)
		die(name);
}

static int open_port(const char *name)
{
	int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, htons(ETH_P_ALL));
	struct sockaddr_ll addr = {.sll_family = AF_PACKET,
				   .sll_protocol = htons(ETH_P_ALL),
				   .sll_ifindex = (int)if_nametoindex(name)};
	int size = PORT_BYTES;

	if (fd < 0 || addr.sll_ifindex == 0 ||
	    bind(fd, (struct sockaddr *)&addr, sizeof(addr)) != 0)
		die(name);
	/* The root of a user namespace may not exceed net.core.rmem_max. */
	if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &size, sizeof(size)) < 0)
		setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, sizeof(size));
	return fd;
}

/* `wire --plain NAME`: make an interface send whole frames, and exit. */
static int make_plain(const char *name)
{
	static const unsigned what[] = {ETHTOOL_STXCSUM, ETHTOOL_STSO,
					ETHTOOL_SGSO, ETHTOOL_SGRO,
					ETHTOOL_SSG};
	int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		die("socket");
	for (size_t i = 0; i < sizeof(what) / sizeof(what[0]); i++)
		switch_off(fd, name, what[i]);
	close(fd);
	return 0;
}

/* ---- Commands ---- */

static void set_cut(struct wire *w, unsigned a, unsigned b, bool is_cut)
{
	for (unsigned from = 0; from < w->n; from++)
		for (unsigned to = 0; to < w->n; to++)
			if ((a == 0 || a == from + 1) &&
			    (b == 0 || b == to + 1))
				w->cut[from][to] = is_cut;
}

static void obey(struct wire *w)
{
	unsigned a, b;

	if (sscanf(w->line, "cut %u %u", &a, &b) == 2)
		set_cut(w, a, b, true);
	else if (sscanf(w->line, "heal %u %u", &a, &b) == 2)
		set_cut(w, a, b, false);
	else if (sscanf(w->line, "udp %u %u", &a, &b) == 2 && a >= 1 &&
		 a <= w->n)
		w->no_udp[a - 1] = b == 0;
	else if (sscanf(w->line, "tcp %u %u", &a, &b) == 2 && a >= 1 &&
		 a <= w->n)
		w->no_tcp[a - 1] = b == 0;
	else if (sscanf(w->line, "delay %u %u", &a, &b) == 2)
		w->delay_us = a, w->jitter_us = b;
	else if (sscanf(w->line, "rate %u", &a) == 1)
		w->kbit = a;
	else if (sscanf(w->line, "downlink %u %u", &a, &b) == 2 && a >= 1 &&
		 a <= w->n)
		w->downlink_kbit[a - 1] = b;
	else if (sscanf(w->line, "queue %u", &a) == 1)
		w->queue_ms = a;
	else if (sscanf(w->line, "loss %u", &a) == 1)
		w->loss = a;
	else if (sscanf(w->line, "copy %u", &a) == 1)
		w->copy = a;
	else if (sscanf(w->line, "mtu %u", &a) == 1)
		w->mtu = a;
	else if (sscanf(w->line, "peak %u %u", &a, &b) == 2 && a >= 1 &&
		 a <= w->n) {
		if (w->peak_bytes[a - 1] > b) {
			printf("%llu bytes were queued\n",
			       (unsigned long long)w->peak_bytes[a - 1]);
			return;
		}
	} else {
		puts("no such command");
		return;
	}
	puts("ok");
}

static void read_commands(struct wire *w)
{
	char c;

	while (read(STDIN_FILENO, &c, 1) == 1) {
		if (c != '\n' && w->n_line < sizeof(w->line) - 1) {
			w->line[w->n_line++] = c;
			continue;
		}
		w->line[w->n_line] = '\0';
		w->n_line = 0;
		obey(w);
		fflush(stdout);
		return;
	}
	exit(0);
}

static int wait_ms(const struct wire *w)
{
	if (w->frames.n == 0)
		return -1;
	uint64_t now = now_us(), at = first_us(w);

	return at <= now ? 0 : (int)((at - now + 999) / 1000);
}

int main(int argc, char **argv)
{
	static struct wire w;

	if (argc == 3 && strcmp(argv[1], "--plain") == 0)
		return make_plain(argv[2]);
	w.n = argc == 3 ? (unsigned)atoi(argv[2]) : 0;
	w.mtu = FRAME_MAX;
	w.queue_ms = QUEUE_MS;
	if (w.n < 1 || w.n > PORTS_MAX) {
		fputs("Usage: wire PREFIX N | wire --plain NAME\n", stderr);
		return 64;
	}
	for (unsigned i = 0; i < w.n; i++) {
		char name[32];

		snprintf(name, sizeof(name), "%.8s%u", argv[1], i + 1);
		w.fds[i] = (struct pollfd){open_port(name), POLLIN, 0};
	}
	w.fds[w.n] = (struct pollfd){STDIN_FILENO, POLLIN, 0};
	puts("ok");
	fflush(stdout);
	for (;;) {
		if (poll(w.fds, w.n + 1, wait_ms(&w)) < 0 && errno != EINTR)
			die("poll");
		for (unsigned i = 0; i < w.n; i++)
			if (w.fds[i].revents & POLLIN)
				receive(&w, i);
		send_due(&w);
		if (w.fds[w.n].revents & (POLLIN | POLLHUP))
			read_commands(&w);
	}
}
