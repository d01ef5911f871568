/* SPDX-License-Identifier: MIT */
/* Callbacks for events from other members. Each passes the event to the part
 * that handles it. */
#include "fs/daemon/node_impl.h"

#include <assert.h>
#include <errno.h>

#include "fs/cluster/cluster.h"
#include "fs/log/log.h"
#include "fs/daemon/dirs.h"
#include "gossip/base/util.h"

/* Open the ring before writing the cluster to the state: after a crash, a state
 * that names a cluster must have a ring. */
static void on_cluster_joined(void *data, const struct gossip_id *cluster,
			      const struct ring_settings *settings,
			      uint32_t generation)
{
	struct ring_config config = {.cluster = *cluster,
				     .settings = *settings,
				     .generation = generation,
				     .join = true};
	struct node *n = data;
	char errmsg[RING_ERRMSG_SIZE];

	if (n->stopping)
		return;
	assert(n->ring == NULL);
	int rc = node_open_ring(n, config, errmsg);
	if (rc == 0)
		rc = state_join(&n->state, cluster, errmsg);
	if (rc != 0) {
		node_fail(n, rc, "%s", errmsg);
		return;
	}
	log_info("joined the cluster");
	node_wake_after(n, 0);
}

static void on_cluster_refused(void *data, const char *why)
{
	struct node *n = data;

	node_fail(n, -EINVAL, "cannot join: %s", why);
}

static void on_cluster_members(void *data)
{
	struct node *n = data;

	if (n->tree != NULL && !n->stopping)
		tree_on_peers(n->tree);
}

static void on_cluster_value(void *data, const char *name)
{
	struct node *n = data;

	if (n->tree != NULL && !n->stopping)
		tree_on_value(n->tree, name);
}

static void on_cluster_topic(void *data, const char *topic,
			     enum gossip_topic news)
{
	struct node *n = data;

	if (n->tree != NULL && !n->stopping)
		tree_on_topic(n->tree, topic, news);
}

static void on_cluster_kept(void *data, uint64_t ticket, int rc)
{
	struct node *n = data;

	if (n->tree != NULL)
		tree_on_kept(n->tree, ticket, rc);
}

static void on_cluster_member(void *data, const struct gossip_id *id,
			      enum member_state state, unsigned level)
{
	struct node *n = data;

	if (n->ring == NULL || n->stopping)
		return;
	ring_member(n->ring, boot_ms(), id, state);
	ring_member_level(n->ring, id, level);
}

static void on_cluster_message(void *data, const struct gossip_id *from,
			       const void *bytes, size_t len)
{
	struct node *n = data;

	if (n->ring != NULL && !n->stopping)
		ring_recv(n->ring, from, bytes, len);
}

static struct gossip_line *on_cluster_dialled(void *data,
					      const struct gossip_id *from)
{
	struct node *n = data;

	return n->tree == NULL || n->stopping ? NULL
					      : tree_on_dialled(n->tree, from);
}

static int on_others_obituary(void *data, const void *bytes, size_t len)
{
	struct node *n = data;

	if (n->ring == NULL || n->stopping)
		return -EAGAIN;
	return ring_obituary(n->ring, boot_ms(), bytes, len);
}

static void on_cluster_copied(void *data)
{
	struct node *n = data;

	state_mark_copied(&n->state);
	node_fail(n, -ESTALE,
		  "the state in '%s' was copied or restored, and a later start "
		  "of this node is in the cluster; run only one of the two, "
		  "remove everything but the file 'key' from the state of "
		  "the other, and start that with --join",
		  n->state.dir);
}

static void on_cluster_left(void *data)
{
	struct node *n = data;

	log_info("left the cluster");
	node_stop(n);
}

int node_make_cluster(struct node *n, char *errmsg)
{
	struct cluster_config config = {.loop = &n->loop,
					.options = n->options,
					.state = &n->state,
					.port = &n->port,
					.on_joined = on_cluster_joined,
					.on_refused = on_cluster_refused,
					.on_change = on_cluster_members,
					.on_member = on_cluster_member,
					.on_message = on_cluster_message,
					.on_dialled = on_cluster_dialled,
					.on_obituary = on_others_obituary,
					.on_copied = on_cluster_copied,
					.on_left = on_cluster_left,
					.on_value = on_cluster_value,
					.on_topic = on_cluster_topic,
					.on_kept = on_cluster_kept,
					.data = n};

	return cluster_create(&config, &n->cluster, errmsg);
}
