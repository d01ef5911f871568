/* SPDX-License-Identifier: MIT */
#include "fs/cluster/port.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>
#include <xxhash.h>

#include "gossip/base/util.h"

#define TRIES  64
#define TRY_MS 15

struct address {
	char host[NI_MAXHOST];
	char service[6]; /* the port in digits */
	bool is_ipv6;	 /* it was in brackets */
	bool is_name;	 /* not numeric, and not localhost */
	bool is_local;	 /* ... and leads to a loopback address */
};

static int refuse_address(char errmsg[RING_ERRMSG_SIZE], const char *bind,
			  const char *why)
{
	snprintf(errmsg, RING_ERRMSG_SIZE,
		 "'%.300s' is not ADDR:PORT or [IPv6]:PORT: %s", bind, why);
	return -EINVAL;
}

static bool is_port(const char *s)
{
	size_t n = strspn(s, "0123456789");

	return n >= 1 && n <= 5 && s[n] == '\0' && strtoul(s, NULL, 10) < 65536;
}

static int split(const char *bind, struct address *out,
		 char errmsg[RING_ERRMSG_SIZE])
{
	const char *colon = strrchr(bind, ':'), *host = bind;
	const char *end = colon;

	if (colon == NULL)
		return refuse_address(errmsg, bind, "there is no colon");
	out->is_ipv6 = bind[0] == '[';
	if (out->is_ipv6) {
		host = bind + 1;
		end = colon - 1;
		if (end < host || *end != ']')
			return refuse_address(errmsg, bind,
					      "there is no ']:PORT'");
	} else if (memchr(bind, ':', (size_t)(colon - bind)) != NULL) {
		return refuse_address(errmsg, bind,
				      "an IPv6 address needs brackets");
	}
	if (end == host)
		return refuse_address(errmsg, bind, "the address is missing");
	if ((size_t)(end - host) >= sizeof(out->host))
		return refuse_address(errmsg, bind, "the address is too long");
	if (!is_port(colon + 1))
		return refuse_address(errmsg, bind,
				      "the port must be 0 to 65535");
	memcpy(out->host, host, (size_t)(end - host));
	out->host[end - host] = '\0';
	snprintf(out->service, sizeof(out->service), "%s", colon + 1);
	return 0;
}

int port_check(const char *bind, char errmsg[RING_ERRMSG_SIZE])
{
	struct address a;

	return split(bind, &a, errmsg);
}

/* The last label of a name is never a number. So a port that has been separated
 * from its host, as in "n1 7401" or "10.0.0.1.7401", does not pass for a host. */
static bool is_host(const char *s)
{
	const char *dot = strrchr(s, '.');
	const char *last = dot != NULL && dot[1] != '\0' ? dot + 1 : s;
	struct in_addr ipv4;

	if (s[0] == '[')
		return s[strlen(s) - 1] == ']';
	if (last[strspn(last, "0123456789.")] == '\0')
		return inet_pton(AF_INET, s, &ipv4) == 1;
	for (const char *c = s; *c != '\0'; c++)
		if (!isalnum((unsigned char)*c) && strchr("._-", *c) == NULL)
			return false;
	return isalnum((unsigned char)s[0]);
}

char *port_complete(const char *address)
{
	return xasprintf("%s%s", address,
			 is_host(address) ? ":" PORT_DEFAULT : "");
}

int port_check_optional(const char *address, char errmsg[RING_ERRMSG_SIZE])
{
	if (is_host(address) || strchr(address, ':') != NULL) {
		char *complete = port_complete(address);
		int rc = port_check(complete, errmsg);

		free(complete);
		return rc;
	}
	snprintf(errmsg, RING_ERRMSG_SIZE,
		 "'%.300s' is not a host name or an IP address", address);
	return -EINVAL;
}

/* Resolve a->host as a numeric address, or else as a name. */
static int resolve_address(struct address *a, struct addrinfo **out)
{
	struct addrinfo hints = {
		.ai_family = a->is_ipv6 ? AF_INET6 : AF_UNSPEC,
		.ai_socktype = SOCK_DGRAM,
		.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV | AI_PASSIVE,
	};
	int rc = getaddrinfo(a->host, a->service, &hints, out);

	if (rc != EAI_NONAME || a->is_ipv6)
		return rc;
	a->is_name = strstr(a->host, "localhost") == NULL;
	hints.ai_flags = AI_NUMERICSERV | AI_PASSIVE;
	return getaddrinfo(a->host, a->service, &hints, out);
}

static int bind_one(int type, const struct sockaddr *addr, socklen_t len)
{
	int fd =
		socket(addr->sa_family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	int on = 1, rc;

	if (fd < 0)
		return -errno;
	if (type == SOCK_STREAM &&
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0)
		goto err_fd;
	if (addr->sa_family == AF_INET6 &&
	    setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &on, sizeof(on)) < 0)
		goto err_fd;
	if (bind(fd, addr, len) < 0)
		goto err_fd;
	return fd;

err_fd:
	rc = -errno;
	close(fd);
	return rc;
}

/* Bind UDP first, then TCP to the port that UDP got. */
static int bind_both(const struct addrinfo *ai, struct port *out)
{
	struct sockaddr_storage addr;
	socklen_t len = sizeof(addr);
	int rc;

	out->udp_fd = bind_one(SOCK_DGRAM, ai->ai_addr, ai->ai_addrlen);
	if (out->udp_fd < 0)
		return out->udp_fd;
	if (getsockname(out->udp_fd, (struct sockaddr *)&addr, &len) < 0) {
		rc = -errno;
		goto err_udp;
	}
	out->tcp_fd = bind_one(SOCK_STREAM, (struct sockaddr *)&addr, len);
	if (out->tcp_fd < 0) {
		rc = out->tcp_fd;
		goto err_udp;
	}
	return 0;

err_udp:
	close(out->udp_fd);
	out->udp_fd = -1;
	return rc;
}

/* Bind both sockets, with several attempts. For port 0, another attempt may
 * find a port that is free for both. For other ports, wait a little: a daemon
 * that was killed a moment ago keeps its port until its last thread has
 * ended. */
static int bind_any(const struct addrinfo *ai, bool any_port, struct port *out)
{
	int rc = -EADDRINUSE;

	for (int i = 0; i < TRIES && rc == -EADDRINUSE; i++) {
		if (i > 0 && !any_port)
			poll(NULL, 0, TRY_MS);
		rc = bind_both(ai, out);
	}
	return rc;
}

/* Write the bound address, as other nodes can use it, to p->text. */
static int describe(struct port *p)
{
	struct sockaddr_storage addr;
	socklen_t len = sizeof(addr);
	char host[PORT_TEXT_SIZE - sizeof("[]:65535")], service[6];

	if (getsockname(p->udp_fd, (struct sockaddr *)&addr, &len) < 0)
		return -errno;
	if (getnameinfo((struct sockaddr *)&addr, len, host, sizeof(host),
			service, sizeof(service),
			NI_NUMERICHOST | NI_NUMERICSERV) != 0)
		return -EOVERFLOW; /* untested: no address is that long */
	snprintf(p->text, sizeof(p->text),
		 addr.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host,
		 service);
	return 0;
}

static void explain_port(int rc, const struct address *a,
			 char errmsg[RING_ERRMSG_SIZE])
{
	if (rc == -EADDRINUSE && strcmp(a->service, "0") != 0)
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "port %s is in use by another program; use --bind "
			 "ADDR:PORT",
			 a->service);
	else if (rc == -EINVAL && a->is_local)
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "'%.255s' is a loopback address here (see "
			 "/etc/hosts), at which no other machine could reach "
			 "this node; use --bind ADDR:PORT",
			 a->host);
	else if (rc == -EADDRNOTAVAIL)
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "'%.255s' is not an address of this machine; use "
			 "--bind ADDR:PORT",
			 a->host);
	else
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "cannot bind port %s of '%.255s': %s", a->service,
			 a->host, strerror(-rc));
}

static bool is_loopback(const struct sockaddr *addr)
{
	const struct sockaddr_in *v4 = (const void *)addr;
	const struct sockaddr_in6 *v6 = (const void *)addr;

	return addr->sa_family == AF_INET
		       ? ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET
		       : IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr);
}

/* Bind the first address that can be bound. Debian gives a machine's own name
 * the address 127.0.1.1, which the user of a name does not expect. */
static int bind_first(const struct addrinfo *list, struct address *a,
		      struct port *out)
{
	bool any_port = strtoul(a->service, NULL, 10) == 0;
	int rc = -EINVAL; /* if all are loopback addresses */

	for (const struct addrinfo *ai = list; ai != NULL; ai = ai->ai_next) {
		if (a->is_name && is_loopback(ai->ai_addr)) {
			a->is_local = true;
			continue;
		}
		rc = bind_any(ai, any_port, out);
		if (rc == 0)
			return describe(out);
	}
	return rc;
}

int port_open(const char *bind, struct port *out, char errmsg[RING_ERRMSG_SIZE])
{
	struct addrinfo *list;
	struct address a = {0};

	*out = (struct port){.udp_fd = -1, .tcp_fd = -1};
	int rc = split(bind, &a, errmsg);
	if (rc < 0)
		return rc;
	rc = resolve_address(&a, &list);
	if (rc != 0) {
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "cannot resolve '%.255s': %s", a.host,
			 gai_strerror(rc));
		return -EADDRNOTAVAIL;
	}
	rc = bind_first(list, &a, out);
	freeaddrinfo(list);
	if (rc < 0) {
		explain_port(rc, &a, errmsg);
		port_close(out);
	}
	return rc;
}

void port_place(const struct port *p, uint8_t out[RING_HOST_SIZE])
{
	char boot_id[64] = "";
	int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
	ssize_t len = fd < 0 ? -1 : read(fd, boot_id, sizeof(boot_id) - 1);

	memset(out, 0, RING_HOST_SIZE);
	if (fd >= 0)
		close(fd);
	if (len <= 0)
		return;
	char *where = xasprintf("%s %s", boot_id, p->text);

	for (unsigned i = 0; i < RING_HOST_SIZE / sizeof(XXH64_hash_t); i++) {
		XXH64_hash_t h = XXH3_64bits_withSeed(where, strlen(where), i);

		memcpy(out + i * sizeof(h), &h, sizeof(h));
	}
	free(where);
}

void port_close(struct port *p)
{
	if (p->udp_fd >= 0)
		close(p->udp_fd);
	if (p->tcp_fd >= 0)
		close(p->tcp_fd);
	p->udp_fd = p->tcp_fd = -1;
}
