/* SPDX-License-Identifier: MIT */
/* A client of etcd, for the comparison, with as little overhead as possible
 * between the clock and the server. It speaks gRPC on one connection that stays
 * open, one call at a time.
 *
 *   etcd serial ADDR:PORT N           microseconds (medians): put delete; N of
 *                                     each in turn, the put only if the key is
 *                                     absent
 *   etcd many N CLIENTS ADDR:PORT...  calls per second: such puts, puts if the key
 *                                     exists, deletes; N of each, by CLIENTS at
 *                                     a time, each on its own connection
 *   etcd cost N CLIENTS ADDR:PORT PID PID
 *                                     the same. Each rate is followed by the microseconds
 *                                     of processor time that each PID has used for a call
 *   etcd burst ADDR:PORT CLIENTS      how many fail if each puts 60 KB at once
 *
 * Except with `burst`, the program fails unless each answer confirms its change. */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define PREFACE	     "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
#define FRAME_HEADER 9
#define FRAME_MAX    16384
#define LARGE_VALUE  60000 /* fits the initial window of a connection */
#define LARGE_PIECE  1000

enum frame { /* RFC 9113, 6 */
	DATA = 0,
	HEADERS = 1,
	RST_STREAM = 3,
	SETTINGS = 4,
	PING = 6,
	GOAWAY = 7,
	WINDOW_UPDATE = 8
};
enum {
	ACK = 1,
	END_STREAM = 1,
	END_HEADERS = 4
};

struct bytes {
	uint8_t at[1024];
	size_t n;
};

struct client {
	int fd;
	uint32_t stream;
	uint8_t in[2 * (FRAME_HEADER + FRAME_MAX) + 1];
	size_t n_in;
	size_t n; /* calls to make */
	void (*step)(struct client *c, const char *key);
	const char *addr;
	pthread_t thread;
};

static void die(const char *what)
{
	fprintf(stderr, "etcd: %s: %s\n", what, strerror(errno));
	exit(1);
}

static void wrong(const char *what)
{
	fprintf(stderr, "etcd: %s\n", what);
	exit(1);
}

static double now(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

/* ---- Bytes ---- */

static void put(struct bytes *b, const void *p, size_t n)
{
	if (n > sizeof(b->at) - b->n)
		wrong("a request is too long");
	memcpy(b->at + b->n, p, n);
	b->n += n;
}

static void put_u8(struct bytes *b, uint8_t v)
{
	put(b, &v, 1);
}

static void put_u32(struct bytes *b, uint32_t v)
{
	const uint8_t be[4] = {(uint8_t)(v >> 24), (uint8_t)(v >> 16),
			       (uint8_t)(v >> 8), (uint8_t)v};

	put(b, be, 4);
}

static uint32_t get_u32(const uint8_t *p)
{
	return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 |
	       (uint32_t)p[2] << 8 | p[3];
}

/* Append a text of less than 128 bytes with its length; HPACK and protobuf use
 * the same format. */
static void put_text(struct bytes *b, const char *s, size_t n)
{
	if (n > 127)
		wrong("a name is too long");
	put_u8(b, (uint8_t)n);
	put(b, s, n);
}

static void put_frame(struct bytes *b, enum frame type, uint8_t flags,
		      uint32_t stream, const struct bytes *body)
{
	put_u8(b, 0);
	put_u8(b, (uint8_t)(body->n >> 8));
	put_u8(b, (uint8_t)body->n);
	put_u8(b, (uint8_t)type);
	put_u8(b, flags);
	put_u32(b, stream);
	put(b, body->at, body->n);
}

static void send_all(struct client *c, const struct bytes *b)
{
	for (size_t done = 0; done < b->n;) {
		ssize_t n = send(c->fd, b->at + done, b->n - done, 0);

		if (n < 0)
			die("send");
		done += (size_t)n;
	}
}

/* ---- HTTP/2 ---- */

/* RFC 7541: indexed fields of the static table, the rest as literals without
 * Huffman coding. */
static void put_headers(struct bytes *b, const char *path)
{
	put_u8(b, 0x83); /* :method POST */
	put_u8(b, 0x86); /* :scheme http */
	put_u8(b, 0x04); /* :path */
	put_text(b, path, strlen(path));
	put_u8(b, 0x01); /* :authority */
	put_text(b, "bench", 5);
	put(b, "\x0f\x10", 2); /* content-type */
	put_text(b, "application/grpc", 16);
	put_u8(b, 0x00);
	put_text(b, "te", 2);
	put_text(b, "trailers", 8);
}

static void call(struct client *c, const char *path, const struct bytes *m)
{
	struct bytes headers = {.n = 0}, body = {.n = 0}, out = {.n = 0};

	put_headers(&headers, path);
	put_u8(&body, 0); /* not compressed */
	put_u32(&body, (uint32_t)m->n);
	put(&body, m->at, m->n);
	put_frame(&out, HEADERS, END_HEADERS, c->stream, &headers);
	put_frame(&out, DATA, END_STREAM, c->stream, &body);
	send_all(c, &out);
}

static void receive(struct client *c)
{
	ssize_t n =
		recv(c->fd, c->in + c->n_in, sizeof(c->in) - 1 - c->n_in, 0);

	if (n <= 0)
		die("recv");
	c->n_in += (size_t)n;
}

static void acknowledge(struct client *c, enum frame type, const uint8_t *body,
			size_t n)
{
	struct bytes out = {.n = 0}, same = {.n = 0};

	put(&same, body, type == PING ? n : 0);
	put_frame(&out, type, ACK, 0, &same);
	send_all(c, &out);
}

/* Return whether a message of gRPC, which begins with a header in field 1, has
 * the value 1 in field 2. */
static bool says_one(const uint8_t *p, size_t n)
{
	size_t at = 5; /* compressed or not, length */

	if (n > at + 1 && p[at] == 0x0a && p[at + 1] < 128)
		at += 2u + p[at + 1];
	return n >= at + 2 && p[at] == 0x10 && p[at + 1] == 1;
}

/* Read until the call is complete. Return whether the answer was a one. */
static bool answered(struct client *c)
{
	bool one = false, over = false;

	while (!over) {
		while (c->n_in < FRAME_HEADER ||
		       c->n_in < FRAME_HEADER + (get_u32(c->in) >> 8))
			receive(c);
		const uint8_t *body = c->in + FRAME_HEADER;
		size_t n = get_u32(c->in) >> 8;
		enum frame type = c->in[3];
		uint8_t flags = c->in[4];

		if (n > FRAME_MAX || type == RST_STREAM || type == GOAWAY)
			wrong("the server refuses");
		if ((type == SETTINGS || type == PING) && !(flags & ACK))
			acknowledge(c, type, body, n);
		if (type == DATA)
			one |= says_one(body, n);
		over = (type == DATA || type == HEADERS) && flags & END_STREAM;
		c->n_in -= FRAME_HEADER + n;
		memmove(c->in, body + n, c->n_in);
	}
	c->stream += 2;
	return one;
}

static void connect_client(struct client *c)
{
	struct sockaddr_in sin = {.sin_family = AF_INET};
	const char *colon = strchr(c->addr, ':');
	char host[32];
	int on = 1;

	if (colon == NULL || colon - c->addr >= (long)sizeof(host))
		wrong("an address is HOST:PORT");
	snprintf(host, sizeof(host), "%.*s", (int)(colon - c->addr), c->addr);
	sin.sin_port = htons((uint16_t)atoi(colon + 1));
	if (inet_pton(AF_INET, host, &sin.sin_addr) != 1)
		wrong("an address has numbers");
	c->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (c->fd < 0 ||
	    connect(c->fd, (const struct sockaddr *)&sin, sizeof(sin)) != 0)
		die(c->addr);
	setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	c->n_in = 0;
}

static void open_client(struct client *c)
{
	struct bytes out = {.n = 0}, none = {.n = 0}, window = {.n = 0};

	connect_client(c);
	c->stream = 1;
	put(&out, PREFACE, strlen(PREFACE));
	put_frame(&out, SETTINGS, 0, 0, &none);
	put_u32(&window, 0x7fffffff - 65535);
	put_frame(&out, WINDOW_UPDATE, 0, 0, &window);
	send_all(c, &out);
}

/* ---- Calls: conditional put, and delete ---- */

/* TxnRequest{1: Compare{1: EQUAL or GREATER, 2: CREATE, 3: key, 5: 0},
 *            2: RequestOp{2: PutRequest{1: key, 2: value}}} */
static void put_if(struct client *c, const char *key, bool exists)
{
	struct bytes m = {.n = 0}, compare = {.n = 0}, op = {.n = 0};
	struct bytes request = {.n = 0};
	size_t n = strlen(key);

	if (exists)
		put(&compare, "\x08\x01", 2);
	put(&compare, "\x10\x01\x1a", 3);
	put_text(&compare, key, n);
	put(&compare, "\x28\x00", 2);
	put_u8(&request, 0x0a);
	put_text(&request, key, n);
	put_u8(&request, 0x12);
	put_text(&request, "x", 1);
	put_u8(&op, 0x12);
	put_text(&op, (const char *)request.at, request.n);
	put_u8(&m, 0x0a);
	put_text(&m, (const char *)compare.at, compare.n);
	put_u8(&m, 0x12);
	put_text(&m, (const char *)op.at, op.n);
	call(c, "/etcdserverpb.KV/Txn", &m);
	if (!answered(c))
		wrong("a put was not done");
}

static void put_if_absent(struct client *c, const char *key)
{
	put_if(c, key, false);
}

static void put_if_present(struct client *c, const char *key)
{
	put_if(c, key, true);
}

static void delete_key(struct client *c, const char *key)
{
	struct bytes m = {.n = 0};

	put_u8(&m, 0x0a);
	put_text(&m, key, strlen(key));
	call(c, "/etcdserverpb.KV/DeleteRange", &m);
	if (!answered(c))
		wrong("a delete was not done");
}

/* Begin a field of n bytes, where n takes three bytes as a varint. */
static void put_large_field(struct bytes *b, uint8_t tag, size_t n)
{
	const uint8_t head[] = {tag, (uint8_t)(n | 0x80),
				(uint8_t)(n >> 7 | 0x80), (uint8_t)(n >> 14)};

	put(b, head, sizeof(head));
}

static atomic_size_t n_failed;

/* TxnRequest{2: RequestOp{2: PutRequest{1: key, 2: value}}}. Unlike the answer to a
 * plain put, that to a transaction has a field that answered() can check. */
static void put_large(struct client *c, const char *key)
{
	struct bytes headers = {.n = 0}, body = {.n = 0}, out = {.n = 0};
	size_t n_request = 2 + strlen(key) + 4 + LARGE_VALUE;

	put_headers(&headers, "/etcdserverpb.KV/Txn");
	put_u8(&body, 0); /* not compressed */
	put_u32(&body, (uint32_t)n_request + 8);
	put_large_field(&body, 0x12, n_request + 4);
	put_large_field(&body, 0x12, n_request);
	put_u8(&body, 0x0a);
	put_text(&body, key, strlen(key));
	put_large_field(&body, 0x12, LARGE_VALUE);
	put_frame(&out, HEADERS, END_HEADERS, c->stream, &headers);
	put_frame(&out, DATA, 0, c->stream, &body);
	send_all(c, &out);
	body.n = LARGE_PIECE;
	memset(body.at, 'x', body.n);
	for (size_t left = LARGE_VALUE / LARGE_PIECE; left > 0; left--) {
		out.n = 0;
		put_frame(&out, DATA, left == 1 ? END_STREAM : 0, c->stream,
			  &body);
		send_all(c, &out);
	}
	if (!answered(c))
		n_failed++;
}

/* ---- The forms ---- */

static int by_size(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

static double median(double *v, size_t n)
{
	qsort(v, n, sizeof(*v), by_size);
	return v[n / 2] * 1e6;
}

static void serial(const char *addr, size_t n)
{
	double *puts = calloc(n, sizeof(*puts));
	double *deletes = calloc(n, sizeof(*deletes));
	struct client c = {.addr = addr};
	char key[32];

	if (!puts || !deletes)
		die("calloc");
	open_client(&c);
	for (size_t i = 0; i < n; i++) {
		snprintf(key, sizeof(key), "s%07zu%08d", i, (int)getpid());
		double begin = now();

		put_if_absent(&c, key);
		double middle = now();

		delete_key(&c, key);
		puts[i] = middle - begin;
		deletes[i] = now() - middle;
	}
	close(c.fd);
	printf("%.1f %.1f\n", median(puts, n), median(deletes, n));
	free(puts);
	free(deletes);
}

static void *call_many(void *data)
{
	struct client *c = data;
	char key[64];

	for (size_t i = 0; i < c->n; i++) {
		snprintf(key, sizeof(key), "m%zu-%d-%d", i, c->fd,
			 (int)getpid());
		c->step(c, key);
	}
	return NULL;
}

static double used_us(const char *pid)
{
	struct timespec ts;
	clockid_t clock;

	errno = clock_getcpuclockid((pid_t)strtol(pid, NULL, 10), &clock);
	if (errno != 0 || clock_gettime(clock, &ts) != 0)
		die(pid);
	return (double)ts.tv_sec * 1e6 + (double)ts.tv_nsec / 1e3;
}

static double rate_of(void (*step)(struct client *c, const char *key),
		      struct client *c, size_t n_clients)
{
	double begin = now();

	for (size_t i = 0; i < n_clients; i++) {
		c[i].step = step;
		if (pthread_create(&c[i].thread, NULL, call_many, &c[i]) != 0)
			die("thread");
	}
	for (size_t i = 0; i < n_clients; i++)
		pthread_join(c[i].thread, NULL);
	return (double)(c->n * n_clients) / (now() - begin);
}

/* pids is NULL, or has two elements. */
static void print_rate(void (*step)(struct client *c, const char *key),
		       struct client *c, size_t n_clients, char *const *pids)
{
	double before[2];

	for (size_t i = 0; pids != NULL && i < 2; i++)
		before[i] = used_us(pids[i]);
	printf("%.0f ", rate_of(step, c, n_clients));
	for (size_t i = 0; pids != NULL && i < 2; i++)
		printf("%.1f ", (used_us(pids[i]) - before[i]) /
					(double)(c->n * n_clients));
}

static void many(size_t n, size_t n_clients, char *const *addrs, int n_addrs,
		 char *const *pids)
{
	struct client *c = calloc(n_clients, sizeof(*c));

	if (!c)
		die("calloc");
	for (size_t i = 0; i < n_clients; i++) {
		c[i].addr = addrs[i % (size_t)n_addrs];
		c[i].n = n / n_clients;
		open_client(&c[i]);
	}
	print_rate(put_if_absent, c, n_clients, pids);
	print_rate(put_if_present, c, n_clients, pids);
	print_rate(delete_key, c, n_clients, pids);
	putchar('\n');
	for (size_t i = 0; i < n_clients; i++)
		close(c[i].fd);
	free(c);
}

static void burst(const char *addr, size_t n_clients)
{
	struct client *c = calloc(n_clients, sizeof(*c));

	if (!c)
		die("calloc");
	for (size_t i = 0; i < n_clients; i++) {
		c[i].addr = addr;
		c[i].n = 1;
		open_client(&c[i]);
	}
	rate_of(put_large, c, n_clients);
	printf("%zu\n", (size_t)n_failed);
	free(c);
}

int main(int argc, char **argv)
{
	if (argc == 4 && strcmp(argv[1], "serial") == 0 && atoi(argv[3]) > 0) {
		serial(argv[2], (size_t)atoi(argv[3]));
	} else if (argc >= 5 && strcmp(argv[1], "many") == 0 &&
		   atoi(argv[3]) > 0) {
		many((size_t)atoi(argv[2]), (size_t)atoi(argv[3]), argv + 4,
		     argc - 4, NULL);
	} else if (argc == 7 && strcmp(argv[1], "cost") == 0 &&
		   atoi(argv[3]) > 0) {
		many((size_t)atoi(argv[2]), (size_t)atoi(argv[3]), argv + 4, 1,
		     argv + 5);
	} else if (argc == 4 && strcmp(argv[1], "burst") == 0 &&
		   atoi(argv[3]) > 0) {
		burst(argv[2], (size_t)atoi(argv[3]));
	} else {
		fprintf(stderr, "etcd: see the head of tests/bench/etcd.c\n");
		return 64;
	}
	return 0;
}
