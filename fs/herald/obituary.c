/* SPDX-License-Identifier: MIT */
#include "fs/herald/obituary.h"

#include <netinet/in.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* How long to send it, with first and last pause in between. */
#define TELL_MS	      10000
#define TELL_FIRST_MS 20
#define TELL_LAST_MS  500

void obituary_read(struct obituary *o, struct bytes_in *r)
{
	const uint8_t *receipt = bytes_take(r, sizeof(o->receipt));
	size_t n_to = bytes_u8(r);

	r->bad |= n_to > HERALD_RECIPIENTS_MAX;
	if (r->bad)
		return;
	*o = (struct obituary){.n_to = n_to};
	memcpy(o->receipt, receipt, sizeof(o->receipt));
	for (size_t i = 0; i < n_to; i++) {
		const uint8_t *ip = bytes_take(r, 16);

		o->to[i].sin6_family = AF_INET6;
		o->to[i].sin6_port = htons((uint16_t)bytes_u16(r));
		if (ip != NULL)
			memcpy(&o->to[i].sin6_addr, ip, 16);
	}
	o->len = bytes_left(r);
	r->bad |= o->len > sizeof(o->bytes);
	if (!r->bad)
		memcpy(o->bytes, bytes_take(r, o->len), o->len);
}

/* Open a socket for both families, or for IPv4 if there is no IPv6. */
static int open_udp(bool *is_ipv4)
{
	int off = 0;
	int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	*is_ipv4 = fd < 0;
	if (fd < 0)
		return socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
	return fd;
}

/* Ignores errors: a recipient may be reachable the next time. */
static void tell(const struct obituary *o, const struct sockaddr_in6 *to)
{
	struct sockaddr_in in = {.sin_family = AF_INET,
				 .sin_port = to->sin6_port};

	if (!o->is_ipv4) {
		sendto(o->fd, o->bytes, o->len, MSG_DONTWAIT,
		       (const struct sockaddr *)to, sizeof(*to));
	} else if (IN6_IS_ADDR_V4MAPPED(&to->sin6_addr)) {
		memcpy(&in.sin_addr, &to->sin6_addr.s6_addr[12], 4);
		sendto(o->fd, o->bytes, o->len, MSG_DONTWAIT,
		       (const struct sockaddr *)&in, sizeof(in));
	}
}

/* Return whether a recipient has answered with the receipt within wait_ms. */
static bool is_heard(const struct obituary *o, int wait_ms)
{
	struct pollfd p = {.fd = o->fd, .events = POLLIN};
	uint8_t answer[HERALD_RECEIPT_SIZE + 1];

	if (poll(&p, 1, wait_ms) <= 0)
		return false;
	ssize_t n = recv(o->fd, answer, sizeof(answer), MSG_DONTWAIT);

	return n == HERALD_RECEIPT_SIZE &&
	       memcmp(answer, o->receipt, (size_t)n) == 0;
}

static void tell_all(const struct obituary *o)
{
	for (size_t i = 0; i < o->n_to; i++)
		tell(o, &o->to[i]);
}

bool obituary_begin(struct obituary *o)
{
	o->fd = o->n_to > 0 ? open_udp(&o->is_ipv4) : -1;
	if (o->fd >= 0)
		tell_all(o);
	return o->fd >= 0;
}

void obituary_repeat(const struct obituary *o)
{
	int pause_ms = TELL_FIRST_MS;

	for (int waited_ms = 0; waited_ms < TELL_MS && !is_heard(o, pause_ms);
	     waited_ms += pause_ms) {
		tell_all(o);
		pause_ms *= pause_ms < TELL_LAST_MS ? 2 : 1;
	}
	close(o->fd);
}
