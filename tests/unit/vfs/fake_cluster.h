/* SPDX-License-Identifier: MIT */
/* Values and events for tests of the tree, without other nodes: the functions
 * of gossip.h that model/ and events/ call. There is one value at most, and
 * one topic, "log". A test decides how long a change takes.
 *
 * Include this in one file of a program. The linker takes these functions
 * instead of those of the archive (tests.mk). */
#ifndef TESTS_UNIT_VFS_FAKE_CLUSTER_H
#define TESTS_UNIT_VFS_FAKE_CLUSTER_H

#include <stdio.h>
#include <string.h>

#include "fs/cluster/cluster.h"
#include "tests/unit/values/fake_versions.h"

struct gossip {
	/* Set by the test. */
	int refuse;	 /* the error of the next changes */
	uint64_t ticket; /* of each change; 0: it is on disk at once */
	uint64_t not_before_us;

	char name[RING_NAME_MAX + 1]; /* empty: there is no value */
	char bytes[GOSSIP_VALUE_MAX];
	size_t len;
	unsigned n_events;
};

struct cluster {
	struct gossip gossip;
};

struct gossip *cluster_gossip(const struct cluster *c)
{
	return (struct gossip *)&c->gossip;
}

bool gossip_value_get(const struct gossip *c, const char *name,
		      struct gossip_value *out)
{
	*out = (struct gossip_value){.name = c->name,
				     .name_len = strlen(c->name),
				     .bytes = c->bytes,
				     .len = c->len};
	return c->name[0] != '\0' && strcmp(c->name, name) == 0;
}

bool gossip_value_next(const struct gossip *c, size_t *cursor,
		       struct gossip_value *out)
{
	return (*cursor)++ == 0 && gossip_value_get(c, c->name, out);
}

int gossip_value_set(struct gossip *c, const char *name, const void *bytes,
		     size_t len, uint64_t *ticket)
{
	*ticket = c->ticket;
	if (c->refuse != 0)
		return c->refuse;
	snprintf(c->name, sizeof(c->name), "%s", bytes != NULL ? name : "");
	c->len = len;
	if (len > 0)
		memcpy(c->bytes, bytes, len);
	return 0;
}

bool gossip_value_room(const struct gossip *c)
{
	(void)c;
	return true;
}

void gossip_set_payer(struct gossip *c, uint32_t payer)
{
	(void)c;
	(void)payer;
}

bool gossip_value_fits(const struct gossip *c, const char *name, size_t len)
{
	(void)c;
	(void)name;
	(void)len;
	return true;
}

bool gossip_value_is_fair(const struct gossip *c, size_t len)
{
	(void)c;
	(void)len;
	return true;
}

bool gossip_log_get(const struct gossip *c, uint64_t id, struct gossip_log *out)
{
	(void)c;
	*out = (struct gossip_log){.id = 1, .topic = "log", .retain = 1000};
	return id == 1;
}

bool gossip_log_find(const struct gossip *c, const char *topic, bool is_former,
		     struct gossip_log *out)
{
	return !is_former && strcmp(topic, "log") == 0 &&
	       gossip_log_get(c, 1, out);
}

bool gossip_log_next(const struct gossip *c, size_t *cursor,
		     struct gossip_log *out)
{
	return gossip_log_get(c, ++*cursor, out);
}

void gossip_log_hold(struct gossip *c, uint64_t id, bool reads)
{
	(void)c;
	(void)id;
	(void)reads;
}

void gossip_log_restore(struct gossip *c, const struct gossip_log *saved)
{
	(void)c;
	(void)saved;
}

void gossip_log_release(struct gossip *c, uint64_t id, bool reads)
{
	(void)c;
	(void)id;
	(void)reads;
}

int gossip_topic_make(struct gossip *c, const char *topic, uint32_t retain)
{
	(void)topic;
	(void)retain;
	return c->refuse;
}

int gossip_topic_forget(struct gossip *c, const char *topic)
{
	(void)topic;
	return c->refuse;
}

int gossip_event_add(struct gossip *c, const char *topic, const void *bytes,
		     size_t len, uint64_t *not_before_us)
{
	(void)topic;
	(void)bytes;
	(void)len;
	*not_before_us = c->not_before_us;
	c->n_events += c->refuse == 0;
	return c->refuse;
}

bool gossip_event_is_fair(const struct gossip *c, const char *topic, size_t len)
{
	(void)c;
	(void)topic;
	(void)len;
	return true;
}

uint64_t gossip_keep(struct gossip *c)
{
	return c->ticket;
}

#endif
