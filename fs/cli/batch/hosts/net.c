/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/net.h"

#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define PORTS_TRIED 100
#define PROBE_MS    3000
#define N_SOCKETS   ((size_t)PROBES_MAX * ADDRESSES_MAX)

/* Format the address of i into text, and return whether other hosts can use it.
 * They cannot use an IPv6 link-local address, which contains a '%'. */
static bool is_usable(const struct ifaddrs *i, int family,
		      char text[ADDRESS_SIZE])
{
	return i->ifa_addr != NULL && i->ifa_addr->sa_family == family &&
	       (i->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP &&
	       getnameinfo(i->ifa_addr, sizeof(struct sockaddr_in6), text,
			   ADDRESS_SIZE, NULL, 0, NI_NUMERICHOST) == 0 &&
	       strchr(text, '%') == NULL;
}

static void add_family(const struct ifaddrs *all, int family,
		       struct addresses *out)
{
	const char *connection = getenv("SSH_CONNECTION");
	char text[ADDRESS_SIZE], word[ADDRESS_SIZE + 2];

	for (int pass = 0; pass < 2; pass++) {
		for (const struct ifaddrs *i = all; i != NULL;
		     i = i->ifa_next) {
			if (out->n == ADDRESSES_MAX ||
			    !is_usable(i, family, text))
				continue;
			snprintf(word, sizeof(word), " %s ", text);
			if ((connection && strstr(connection, word)) ==
			    (pass == 0))
				memcpy(out->at[out->n++], text, sizeof(text));
		}
	}
}

static const char *configured_address(void)
{
	const char *address = getenv("RINGFS_ADDRESS");

	return address != NULL && address[0] != '\0' ? address : NULL;
}

void net_addresses(struct addresses *out)
{
	struct ifaddrs *all = NULL;

	*out = (struct addresses){0};
	if (configured_address() != NULL)
		snprintf(out->at[out->n++], ADDRESS_SIZE, "%s",
			 configured_address());
	if (out->n > 0 || getifaddrs(&all) < 0)
		return;
	add_family(all, AF_INET, out);
	if (out->n == 0)
		add_family(all, AF_INET6, out);
	freeifaddrs(all);
}

const char *net_bind_address(bool is_loopback)
{
	struct addresses own;

	if (is_loopback)
		return "127.0.0.1";
	if (configured_address() != NULL)
		return configured_address();
	net_addresses(&own);
	return strchr(own.at[0], ':') != NULL ? "::" : "0.0.0.0";
}

/* Return a bound socket, or one with a connect(2) in progress; or -1. */
static int open_socket(const char *address, unsigned port, int type,
		       bool connects)
{
	struct addrinfo hints = {.ai_flags = AI_NUMERICHOST}, *found = NULL;
	char service[8];

	snprintf(service, sizeof(service), "%u", port);
	if (getaddrinfo(address, service, &hints, &found) != 0)
		return -1;
	int fd = socket(found->ai_family, type | SOCK_CLOEXEC | SOCK_NONBLOCK,
			0);

	if (type == SOCK_STREAM)
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1},
			   sizeof(int));
	int rc = connects ? connect(fd, found->ai_addr, found->ai_addrlen)
			  : bind(fd, found->ai_addr, found->ai_addrlen);

	if (rc < 0 && errno != EINPROGRESS && fd >= 0) {
		close(fd);
		fd = -1;
	}
	freeaddrinfo(found);
	return fd;
}

static unsigned port_of(int fd)
{
	/* This also works for IPv4: sockaddr_in has its port at the same offset. */
	struct sockaddr_in6 own = {0};

	getsockname(fd, (struct sockaddr *)&own, &(socklen_t){sizeof(own)});
	return ntohs(own.sin6_port);
}

/* Listen on port if it is free for TCP and UDP. Returns the socket, or -1 with
 * errno set. */
static int reserve_port(const char *address, unsigned port)
{
	int tcp = open_socket(address, port, SOCK_STREAM, false);
	int udp =
		tcp >= 0 && listen(tcp, SOMAXCONN) == 0
			? open_socket(address, port_of(tcp), SOCK_DGRAM, false)
			: -1;

	if (udp >= 0) {
		close(udp);
		return tcp;
	}
	if (tcp >= 0)
		close(tcp);
	return -1;
}

bool net_is_taken(bool is_loopback, unsigned port)
{
	int fd = reserve_port(net_bind_address(is_loopback), port);

	if (fd >= 0)
		close(fd);
	return fd < 0 && errno == EADDRINUSE;
}

int net_reserve(bool is_loopback, unsigned *port)
{
	const char *address = net_bind_address(is_loopback);

	for (unsigned i = 0; i < PORTS_TRIED && *port + i <= UINT16_MAX; i++) {
		int fd = reserve_port(address, *port != 0 ? *port + i : 0);

		if (fd >= 0) {
			*port = port_of(fd);
			return fd;
		}
	}
	return -EADDRINUSE;
}

static bool has_address(const struct addresses *all, const char *address)
{
	for (unsigned i = 0; i < all->n; i++)
		if (strcmp(all->at[i], address) == 0)
			return true;
	return false;
}

/* Start connecting to the addresses of t. Skip those that this host has too,
 * unless t has no others: a local bridge often has the same address on every
 * host. */
static void connect_target(const struct probe_target *t, struct pollfd *p)
{
	struct addresses own;
	bool has_other = false;

	net_addresses(&own);
	for (unsigned a = 0; a < t->addresses.n; a++)
		has_other |= !has_address(&own, t->addresses.at[a]);
	for (unsigned a = 0; a < t->addresses.n; a++)
		if (!has_other || !has_address(&own, t->addresses.at[a]))
			p[a].fd = open_socket(t->addresses.at[a], t->port,
					      SOCK_STREAM, true);
}

/* Process the poll(2) results for target t, and keep the first address that
 * connects. Returns whether any connection is still in progress. */
static bool check_connections(struct probe_target *t, struct pollfd *p)
{
	bool is_open = false;

	for (unsigned a = 0; a < ADDRESSES_MAX; a++) {
		if (p[a].revents == POLLOUT && t->addresses.n == 0) {
			memmove(t->addresses.at[0], t->addresses.at[a],
				ADDRESS_SIZE);
			t->addresses.n = 1;
		}
	}
	for (unsigned a = 0; a < ADDRESSES_MAX; a++) {
		if (p[a].fd >= 0 && (p[a].revents != 0 || t->addresses.n > 0)) {
			close(p[a].fd);
			p[a].fd = -1;
		}
		is_open |= p[a].fd >= 0;
	}
	return is_open;
}

void net_probe(struct probe *p)
{
	struct pollfd all[N_SOCKETS];
	uint64_t end_ms = boot_ms() + PROBE_MS;

	for (size_t i = 0; i < N_SOCKETS; i++)
		all[i] = (struct pollfd){.fd = -1, .events = POLLOUT};
	for (size_t t = 0; t < p->n; t++) {
		connect_target(&p->at[t], &all[t * ADDRESSES_MAX]);
		p->at[t].addresses.n = 0;
	}
	for (bool is_open = true; is_open && boot_ms() < end_ms;) {
		is_open = false;
		for (size_t t = 0; t < p->n; t++)
			is_open |= check_connections(&p->at[t],
						     &all[t * ADDRESSES_MAX]);
		if (is_open)
			poll(all, N_SOCKETS, 100);
	}
	for (size_t i = 0; i < N_SOCKETS; i++)
		if (all[i].fd >= 0)
			close(all[i].fd);
}

char *net_with_port(const char *address, unsigned port)
{
	return strchr(address, ':') != NULL
		       ? xasprintf("[%s]:%u", address, port)
		       : xasprintf("%s:%u", address, port);
}
