/* SPDX-License-Identifier: MIT */
/* Passes model/ and events/ from gossip/ to the tree, which does not know
 * gossip. */
#include "fs/cluster/cluster_impl.h"

bool cluster_value_get(const struct cluster *c, const char *name,
		       struct gossip_value *out)
{
	return gossip_value_get(c->gossip, name, out);
}

bool cluster_value_next(const struct cluster *c, size_t *cursor,
			struct gossip_value *out)
{
	return gossip_value_next(c->gossip, cursor, out);
}

int cluster_value_set(struct cluster *c, const char *name, const void *bytes,
		      size_t len, uint64_t *ticket)
{
	return gossip_value_set(c->gossip, name, bytes, len, ticket);
}

bool cluster_value_room(const struct cluster *c)
{
	return gossip_value_room(c->gossip);
}

bool cluster_value_is_fair(const struct cluster *c, size_t len)
{
	return gossip_value_is_fair(c->gossip, len);
}

bool cluster_log_find(const struct cluster *c, const char *topic,
		      bool is_former, struct gossip_log *out)
{
	return gossip_log_find(c->gossip, topic, is_former, out);
}

bool cluster_log_get(const struct cluster *c, uint64_t id,
		     struct gossip_log *out)
{
	return gossip_log_get(c->gossip, id, out);
}

bool cluster_log_next(const struct cluster *c, size_t *cursor,
		      struct gossip_log *out)
{
	return gossip_log_next(c->gossip, cursor, out);
}

void cluster_log_hold(struct cluster *c, uint64_t id)
{
	gossip_log_hold(c->gossip, id);
}

void cluster_log_release(struct cluster *c, uint64_t id)
{
	gossip_log_release(c->gossip, id);
}

int cluster_topic_make(struct cluster *c, const char *topic, uint32_t retain)
{
	return gossip_topic_make(c->gossip, topic, retain);
}

int cluster_topic_forget(struct cluster *c, const char *topic)
{
	return gossip_topic_forget(c->gossip, topic);
}

int cluster_event_add(struct cluster *c, const char *topic, const void *bytes,
		      size_t len, uint64_t *not_before_us)
{
	return gossip_event_add(c->gossip, topic, bytes, len, not_before_us);
}

bool cluster_event_is_fair(const struct cluster *c, const char *topic,
			   size_t len)
{
	return gossip_event_is_fair(c->gossip, topic, len);
}

uint64_t cluster_keep(struct cluster *c)
{
	return gossip_keep(c->gossip);
}
