/* SPDX-License-Identifier: MIT */
/* Incoming connections: silent ones, thousands of them, and no descriptors to
 * accept any. */
#include <sys/resource.h>

#include "tests/unit/net/net_rig.h"

/* Connect from 127.0.0.last to addr. */
static int connect_from(const struct gossip_addr *addr, uint8_t last)
{
	struct sockaddr_in own = {.sin_family = AF_INET,
				  .sin_addr = {htonl(0x7f000000u | last)}};
	struct sockaddr_storage sa;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	net_addr_to(addr, AF_INET, &sa);
	check_int(bind(fd, (struct sockaddr *)&own, sizeof(own)), 0);
	check_int(connect(fd, (struct sockaddr *)&sa, sizeof(own)), 0);
	fcntl(fd, F_SETFL, O_NONBLOCK);
	return fd;
}

static int count_closed(const int *fds, int n)
{
	int n_closed = 0;

	for (int i = 0; i < n; i++)
		n_closed += raw_is_closed(fds[i]);
	return n_closed;
}

static void close_all(const int *fds, int n)
{
	for (int i = 0; i < n; i++)
		close(fds[i]);
}

static void test_strangers(void)
{
	struct node *b = node_new(2);
	unsigned proof_ms = b->n->limits.proof_ms;
	int fds[40];

	b->n->limits.proof_ms = 600000; /* so that only their number counts */
	b->n->limits.strangers = (struct net_places){.all = 20, .per_host = 8};
	for (int i = 0; i < 20; i++)
		fds[i] = connect_from(&b->addr, 2);
	await(count_closed(fds, 12) == 12);
	never(50, count_closed(fds + 12, 8) > 0);
	check_int(b->n->n_strangers, 8);
	/* Each comes from another host, so the oldest of all must be closed. */
	for (int i = 20; i < 40; i++)
		fds[i] = connect_from(&b->addr, (uint8_t)i);
	await(count_closed(fds, 20) == 20);
	never(50, count_closed(fds + 20, 20) > 0);
	close_all(fds, 40);
	await(b->n->conns == NULL);
	b->n->limits.proof_ms = proof_ms;
	uint64_t began = uv_now(&loop);
	fds[0] = connect_from(&b->addr, 2);
	await(count_closed(fds, 1) == 1);
	check(now_ms() - began >= proof_ms - 10, "too early");
	await(b->n->conns == NULL);
	check_calm(b);
	close_all(fds, 1);
	node_close(b);
	ok("strangers are limited in number, per host and in total, and in "
	   "time");
}

/* Replace connections that were closed, some at a time. */
static void besiege(const struct gossip_addr *addr, int *fds, int n)
{
	for (int i = 0, n_new = 0; i < n && n_new < 50; i++) {
		if (fds[i] >= 0 && !raw_is_closed(fds[i]))
			continue;
		n_new++;
		if (fds[i] >= 0)
			close(fds[i]);
		fds[i] = connect_from(addr, (uint8_t)(2 + i % 200));
	}
}

static void test_siege(void)
{
	struct node *a = node_new(1), *b = node_new(2);
	static int fds[900];
	uint64_t began = now_ms();
	size_t n_sent = 0;

	memset(fds, -1, sizeof(fds));
	a->n->limits.proof_ms = b->n->limits.proof_ms = 10000;
	while (b->n_messages < 10) {
		check(now_ms() - began < 250000, "only %zu", b->n_messages);
		besiege(&b->addr, fds, 900);
		turn();
		if (b->n_messages < n_sent)
			continue;
		net_reseal(a->n); /* so that each message needs a new stream */
		check_int(send_text(a, b, GOSSIP_BULK, "x"), 0);
		n_sent++;
	}
	check(b->n->n_strangers <= 64 + 128, "%u", b->n->n_strangers);
	check_int(stats_of(a).n_dropped, 0);
	check(b->n_lines <= 40 * (1 + (now_ms() - began) / 10000), "%u lines",
	      b->n_lines);
	close_all(fds, 900);
	node_close(a);
	node_close(b);
	ok("hundreds of idle connections do not keep others out");
}

/* Strangers from many hosts do not take the places of a member's host. */
static void test_known_hosts(void)
{
	struct node *a = node_new(1), *b = node_new(2);
	int fds[30];

	b->n->limits.strangers = (struct net_places){.all = 4, .per_host = 4};
	net_packet(a->n, &b->addr, NET_SWIM, "x", 1);
	await(b->n_packets == 1);
	fds[0] = raw_connect(&b->addr);
	await(b->n->n_strangers == 1);
	for (int i = 1; i < 30; i++)
		fds[i] = connect_from(&b->addr, (uint8_t)(1 + i));
	await(count_closed(fds + 1, 25) == 25);
	check(!raw_is_closed(fds[0]), "it lost its place");
	close_all(fds, 30);
	node_close(a);
	node_close(b);
	ok("strangers do not use up the places of members' hosts");
}

/* The loop stands still for longer than proof_ms. */
static void test_late_loop(void)
{
	struct node *a = node_new(1), *b = node_new(2);

	b->n->limits.proof_ms = 100;
	check_int(send_text(a, b, GOSSIP_BULK, "x"), 0);
	await(b->n->n_strangers == 1);
	usleep(200000);
	await(b->n_messages == 1);
	check_int(stats_of(a).n_dropped, 0);
	node_close(a);
	node_close(b);
	ok("a peer that answered in time is not cut because our loop was late");
}

static void test_too_many_streams(void)
{
	struct node *a = node_new(1), *b = node_new(2), *c = node_new(3);

	b->n->limits.n_in = 2;
	check_int(send_text(a, b, GOSSIP_BULK, "x"), 0);
	await(b->n_messages == 1);
	check_int(send_text(a, b, GOSSIP_URGENT, "x"), 0);
	await(b->n_messages == 2);
	check_int(b->n->n_in, 2);
	check_int(send_text(c, b, GOSSIP_BULK, "x"), 0);
	await(b->n_messages == 3);
	check_int(b->n->n_in, 2);
	/* The first stream was closed, and is opened again. */
	await(a->n_streams_failed == 1);
	wait_ms(150, false);
	check_int(send_text(a, b, GOSSIP_BULK, "x"), 0);
	await(b->n_messages == 4);
	node_close(a);
	node_close(b);
	node_close(c);
	ok("the number of streams is limited; a silent one makes room");
}

/* ---- No descriptors ---- */

static void test_no_descriptors(void)
{
	struct node *a = node_new(1), *b = node_new(2);
	struct rlimit old, now;
	int fds[3], turns = 0;

	for (int i = 0; i < 3; i++)
		fds[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	int spare = dup(fds[0]);
	getrlimit(RLIMIT_NOFILE, &old);
	now = old;
	now.rlim_cur = (rlim_t)spare; /* all lower ones are in use */
	close(spare);
	for (int fd; (fd = dup(fds[0])) < spare && fd >= 0;)
		continue;
	check_int(setrlimit(RLIMIT_NOFILE, &now), 0);
	struct sockaddr_storage sa;
	net_addr_to(&b->addr, AF_UNSPEC, &sa);
	for (int i = 0; i < 3; i++)
		check_int(connect(fds[i], (struct sockaddr *)&sa, sizeof(sa)),
			  0);
	await(strstr(b->line, "cannot accept") != NULL);
	b->line[0] = '\0';
	for (uint64_t end = now_ms() + 300; now_ms() < end; turns++)
		turn();
	check(turns < 250, "it spins: %d", turns);
	check_int(b->n->n_strangers, 0);
	/* The caller has none either: the message is lost, without harm. */
	check_int(send_text(a, b, GOSSIP_BULK, "x"), 0);
	await(stats_of(a).n_dropped == 1);
	setrlimit(RLIMIT_NOFILE, &old);
	await(b->n->n_strangers == 3);
	for (int i = 0; i < 3; i++)
		close(fds[i]);
	wait_ms(150, false);
	check_int(send_text(a, b, GOSSIP_BULK, "x"), 0);
	await(b->n_messages == 1);
	node_close(a);
	node_close(b);
	ok("without descriptors accepting pauses, and does not spin");
}

int main(void)
{
	rig_start();
	test_strangers();
	test_siege();
	test_known_hosts();
	test_late_loop();
	test_too_many_streams();
	test_no_descriptors();
	rig_finish();
	return 0;
}
