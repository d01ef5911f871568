/* SPDX-License-Identifier: MIT */
#include "gossip/net/lookup.h"

#include <netdb.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "gossip/base/apart.h"
#include "gossip/base/util.h"

/* A result is noticed after a quarter of the time that it took, within these limits. */
#define POLL_MIN_US 1000
#define POLL_MAX_US 100000

struct lookup {
	char *host;
	int family;
	uint64_t begin_us;
	/* The thread and the caller each set this once. The second one frees l. */
	atomic_bool has_one_owner;
	struct addrinfo *found;
	const char *why; /* if found is NULL */
};

static void drop_owner(struct lookup *l)
{
	if (!atomic_exchange(&l->has_one_owner, true))
		return;
	if (l->found != NULL)
		freeaddrinfo(l->found);
	free(l->host);
	free(l);
}

static void *resolve(void *lookup)
{
	struct lookup *l = lookup;
	const struct addrinfo hints = {.ai_family = l->family,
				       .ai_socktype = SOCK_DGRAM};
	struct addrinfo *found = NULL;

	pthread_setname_np(pthread_self(), "ringfs-lookup");
	int rc = getaddrinfo(l->host, NULL, &hints, &found);

	if (rc == 0)
		l->found = found;
	else
		l->why = gai_strerror(rc);
	drop_owner(l);
	return NULL;
}

struct lookup *lookup_create(const char *host, int family)
{
	struct lookup *l = xcalloc(1, sizeof(*l));
	pthread_t thread;

	l->host = xstrdup(host);
	l->family = family;
	l->begin_us = boot_us();
	int rc = apart_start(&thread, resolve, l);

	if (rc == 0) {
		pthread_detach(thread);
	} else {
		l->why = strerror(-rc);
		l->has_one_owner = true;
	}
	return l;
}

void lookup_destroy(struct lookup *l)
{
	if (l != NULL)
		drop_owner(l);
}

bool lookup_is_done(const struct lookup *l)
{
	return l->has_one_owner;
}

uint64_t lookup_due_us(const struct lookup *l)
{
	uint64_t now_us = boot_us();
	uint64_t pause_us = most((now_us - l->begin_us) / 4, POLL_MIN_US);

	return lookup_is_done(l) ? now_us
				 : now_us + least(pause_us, POLL_MAX_US);
}

const struct addrinfo *lookup_result(const struct lookup *l, const char **why)
{
	*why = l->why;
	return l->found;
}
