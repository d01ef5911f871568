/* SPDX-License-Identifier: MIT */
#include "gossip/net/address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gossip/net/sockaddr.h"

static int parse_port(const char *text, uint16_t *port)
{
	unsigned long n = 0;

	if (*text == '\0' || strlen(text) > 5)
		return -EINVAL;
	for (; *text != '\0'; text++) {
		if (*text < '0' || *text > '9')
			return -EINVAL;
		n = 10 * n + (unsigned long)(*text - '0');
	}
	if (n == 0 || n > UINT16_MAX)
		return -EINVAL;
	*port = (uint16_t)n;
	return 0;
}

int address_split(const char *text, char host[ADDRESS_HOST_SIZE],
		  uint16_t *port)
{
	const char *colon = strrchr(text, ':');
	const char *end = colon;

	if (colon == NULL)
		return -EINVAL;
	if (*text == '[') {
		text++;
		if (end == text || *--end != ']')
			return -EINVAL;
	} else if (memchr(text, ':', (size_t)(colon - text)) != NULL) {
		return -EINVAL; /* IPv6 without brackets is ambiguous */
	}
	if (end <= text || end - text >= ADDRESS_HOST_SIZE)
		return -EINVAL;
	memcpy(host, text, (size_t)(end - text));
	host[end - text] = '\0';
	return parse_port(colon + 1, port);
}

int address_parse(const char *text, struct gossip_addr *out)
{
	char host[ADDRESS_HOST_SIZE];
	int rc = address_split(text, host, &out->port);

	if (rc != 0)
		return rc;
	if (*text == '[')
		return inet_pton(AF_INET6, host, out->ip) == 1 ? 0 : -EINVAL;
	memset(out->ip, 0, 10);
	memset(out->ip + 10, 0xff, 2);
	return inet_pton(AF_INET, host, out->ip + 12) == 1 ? 0 : -EINVAL;
}

unsigned address_list(const struct addrinfo *found, uint16_t port,
		      struct gossip_addr *out, unsigned max)
{
	unsigned n = 0;

	for (; found != NULL && n < max; found = found->ai_next) {
		unsigned first = 0;

		if (!net_addr_from(found->ai_addr, &out[n]))
			continue;
		out[n].port = port;
		while (!gossip_addr_equal(&out[first], &out[n]))
			first++;
		n += first == n;
	}
	return n;
}

int address_towards(const struct gossip_addr *to, struct gossip_addr *own)
{
	struct sockaddr_storage sa;
	socklen_t len = sizeof(sa);
	struct gossip_addr found;
	int rc = net_addr_to(to, AF_UNSPEC, &sa);

	if (rc != 0)
		return rc;
	int fd = socket(sa.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return -errno;
	rc = connect(fd, (struct sockaddr *)&sa,
		     sa.ss_family == AF_INET ? sizeof(struct sockaddr_in)
					     : sizeof(struct sockaddr_in6));
	if (rc == 0)
		rc = getsockname(fd, (struct sockaddr *)&sa, &len);
	rc = rc != 0 ? -errno : 0;
	close(fd);
	if (rc == 0 && !net_addr_from((struct sockaddr *)&sa, &found))
		rc = -EAFNOSUPPORT;
	if (rc == 0)
		memcpy(own->ip, found.ip, sizeof(own->ip));
	return rc;
}

static bool is_for_network(const struct ifaddrs *i, int family)
{
	const unsigned wanted = IFF_UP | IFF_RUNNING;

	if (i->ifa_addr == NULL || i->ifa_addr->sa_family != family ||
	    (i->ifa_flags & (wanted | IFF_LOOPBACK)) != wanted)
		return false;
	return family == AF_INET ||
	       !IN6_IS_ADDR_LINKLOCAL(
		       &((struct sockaddr_in6 *)i->ifa_addr)->sin6_addr);
}

int address_of_interface(bool is_ipv6, struct gossip_addr *own)
{
	struct gossip_addr found;
	struct ifaddrs *list;
	int rc = -EADDRNOTAVAIL;

	if (getifaddrs(&list) < 0)
		return rc;
	for (const struct ifaddrs *i = list; rc != 0 && i; i = i->ifa_next)
		if (is_for_network(i, is_ipv6 ? AF_INET6 : AF_INET) &&
		    net_addr_from(i->ifa_addr, &found)) {
			memcpy(own->ip, found.ip, sizeof(own->ip));
			rc = 0;
		}
	freeifaddrs(list);
	return rc;
}
