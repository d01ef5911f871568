/* SPDX-License-Identifier: MIT */
#include "fs/cli/nodes.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cluster/port.h"
#include "gossip/base/util.h"
#include "ring/ring.h"

#define LOOK_MS 100

static uint64_t timeout_ms = 10 * SECOND_MS;

static const struct cli_option options[] = {
	CLI_TIMEOUT_MS(
		&timeout_ms,
		"wait at most TIME for each member, up to 1d (default: 10s)"),
	{0}};

/* Return whether text is the address ai, written as in peers/. */
static bool is_address(const struct addrinfo *ai, const char *text)
{
	char host[NI_MAXHOST], service[NI_MAXSERV], *own;

	if (getnameinfo(ai->ai_addr, ai->ai_addrlen, host, sizeof(host),
			service, sizeof(service),
			NI_NUMERICHOST | NI_NUMERICSERV) != 0)
		return false;
	own = xasprintf(ai->ai_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host,
			service);
	bool is = strcmp(own, text) == 0;
	free(own);
	return is;
}

/* Resolve addr to all its addresses; NULL on failure. freeaddrinfo() releases
 * the list. */
static struct addrinfo *resolve(const char *addr)
{
	struct addrinfo hints = {.ai_socktype = SOCK_DGRAM}, *list = NULL;
	bool is_ipv6 = addr[0] == '[';
	char *host = xstrdup(addr + is_ipv6), *port = strrchr(host, ':');

	port[is_ipv6 ? -1 : 0] = '\0';
	if (getaddrinfo(host, port + 1, &hints, &list) != 0)
		list = NULL;
	free(host);
	return list;
}

static bool is_alive_at(const json_t *node, const struct addrinfo *list)
{
	const char *address = nodes_word(node, "address");

	if (json_is_true(json_object_get(node, "self")) ||
	    strcmp(nodes_word(node, "state"), "alive") != 0)
		return false;
	for (; list != NULL; list = list->ai_next)
		if (is_address(list, address))
			return true;
	return false;
}

/* Return 0 if a living member has one of the addresses, EX_TEMPFAIL if not, or
 * the exit status of a daemon error. */
static int look(const struct cli_mount *m, const struct addrinfo *list)
{
	json_t *document;
	const json_t *node;
	size_t i;
	int rc = nodes_ask("join", m, &document);

	if (rc != EX_OK)
		return rc;
	rc = EX_TEMPFAIL;
	json_array_foreach(json_object_get(document, "nodes"), i, node)
	{
		if (is_alive_at(node, list))
			rc = EX_OK;
	}
	json_decref(document);
	return rc;
}

static int wait_heard(const struct cli_mount *m, const char *addr)
{
	struct addrinfo *list = resolve(addr);
	uint64_t end = boot_ms() + timeout_ms;
	int rc;

	while ((rc = look(m, list)) == EX_TEMPFAIL && boot_ms() < end)
		poll(NULL, 0, LOOK_MS);
	if (rc == EX_TEMPFAIL)
		cli_say("join",
			"'%s': no member of this cluster has answered at this "
			"address after %g s; the daemon keeps trying",
			addr, (double)timeout_ms / SECOND_MS);
	freeaddrinfo(list);
	return rc;
}

static int join(const struct cli *c, const char *given)
{
	char *addr = port_complete(given);
	char *line = xasprintf("join %s", addr);
	int rc = cli_write_ctl(c->m.fd, line);

	free(line);
	if (rc == -ENOSPC)
		rc = cli_refused_at_limit("join", addr,
					  " (there are too many addresses)");
	else if (rc < 0)
		rc = cli_refused("join", addr, rc, "");
	else
		rc = wait_heard(&c->m, addr);
	free(addr);
	return rc;
}

static void check(const struct cli *c)
{
	char why[RING_ERRMSG_SIZE];

	for (size_t i = 0; i < c->n; i++)
		if (port_check_optional(c->args[i], why) < 0)
			cli_usage(c->verb, "%s", why);
}

static int run(struct cli *c)
{
	return cli_each(c, join);
}

const struct cli_verb verb_join = {
	.name = "join",
	.summary = "contact a member of the cluster",
	.usage = "[OPTION]... ADDR[:PORT]...",
	.about = "Contact the member at ADDR, learn about the other "
		 "members from it, and wait until it answers. The default port "
		 "is " PORT_DEFAULT ". Use this on a "
		 "mounted node that has lost contact with the other members. A "
		 "new node joins a cluster with 'ringfs mount --join'. A node "
		 "that already has a cluster cannot join another one.",
	.options = options,
	.status =
		"(for several members, the highest) 0 the member answers; 75 "
		"the member has not answered yet, and the daemon keeps trying",
	.examples = {"ringfs join 10.0.0.1:7400",
		     "ringfs join --timeout 60 ring.example:7400 "
		     "[fd00::1]:7400",
		     "ringfs join -m /srv/ring 10.0.0.1:7400 || ringfs "
		     "members"},
	.ring = CLI_ANY_RING,
	.administers = true,
	.least = 1,
	.most = CLI_MANY,
	.what = "the address of a member",
	.check = check,
	.run = run,
};
