/* SPDX-License-Identifier: MIT */
#include "gossip/net/route.h"

#include <linux/rtnetlink.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gossip/net/sockaddr.h"

/* A request with one attribute, or the beginning of its reply; see
 * rtnetlink(7). */
struct message {
	struct nlmsghdr head;
	struct rtmsg route;
	struct rtattr destination;
	uint8_t ip[16];
};

static struct message make_request(const struct gossip_addr *addr)
{
	bool is_ipv4 = net_addr_is_ipv4(addr);
	size_t len = is_ipv4 ? 4 : sizeof(addr->ip);
	struct message m = {
		.head = {.nlmsg_len = NLMSG_LENGTH(sizeof(m.route)) +
				      RTA_LENGTH(len),
			 .nlmsg_type = RTM_GETROUTE,
			 .nlmsg_flags = NLM_F_REQUEST},
		.route = {.rtm_family = is_ipv4 ? AF_INET : AF_INET6,
			  .rtm_dst_len = (uint8_t)(8 * len)},
		.destination = {.rta_len = RTA_LENGTH(len),
				.rta_type = RTA_DST}};

	memcpy(m.ip, addr->ip + sizeof(addr->ip) - len, len);
	return m;
}

bool route_is_local(const struct gossip_addr *addr)
{
	struct message m = make_request(addr);
	int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_ROUTE);

	if (fd < 0)
		return false;
	/* The kernel queues its reply before send() returns. */
	bool has_reply =
		send(fd, &m, m.head.nlmsg_len, 0) > 0 &&
		recv(fd, &m, sizeof(m), MSG_DONTWAIT) == (ssize_t)sizeof(m);

	close(fd);
	return has_reply && m.head.nlmsg_type == RTM_NEWROUTE &&
	       m.route.rtm_type == RTN_LOCAL;
}
