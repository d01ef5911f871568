/* SPDX-License-Identifier: MIT */
/* Makes the cluster from the options and the state. Each of its callbacks passes
 * an event from other members to the part that handles it. */
#include "fs/daemon/node_impl.h"

#include <assert.h>
#include <errno.h>
#include <unistd.h>

#include "fs/backup/backup.h"
#include "fs/cluster/cluster.h"
#include "fs/daemon/state/bootstrap.h"
#include "fs/daemon/upgrade/keyfile.h"
#include "fs/log/log.h"
#include "fs/daemon/dirs.h"
#include "gossip/base/util.h"
#include "ring/absent.h"

void node_drop_backup(struct node *n)
{
	backup_destroy(n->wish.backup);
	n->wish.backup = NULL;
}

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
	int rc = options_join_or_create(n->options)
			 ? state_accept_cluster(&n->state, &n->wish, cluster,
						errmsg)
			 : 0;

	node_drop_backup(n);
	if (rc == 0)
		rc = node_open_ring(n, config, errmsg);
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
	node_mark_member(n, id);
}

static bool is_keyring_exempt(void *data, const struct gossip_id *id)
{
	const struct node *n = data;

	return n->ring != NULL && !n->stopping &&
	       ring_is_keyring_exempt(n->ring, id);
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
	n->state.remedy = REMEDY_REPAIR;
	node_fail(n, -ESTALE,
		  "the state in '%s' was copied or restored, and a newer "
		  "instance of this node is in the cluster",
		  n->state.dir);
}

static void on_cluster_left(void *data)
{
	struct node *n = data;

	log_info("left the cluster");
	node_stop(n);
}

/* ---- Making the cluster ---- */

int node_check_key(const struct options *o, char *errmsg)
{
	char *path = keyfile_path(o, o->state);
	int rc = o->seal == OPTIONS_CLEAR
			 ? gossip_keyfile_check(path, errmsg)
			 : keyfile_check_current(path, o->mountpoint, errmsg);

	free(path);
	return rc == -ENOKEY && o->seal == OPTIONS_CLEAR ? 0 : rc;
}

/* Return whether this node makes the cluster's key. That is the founder, and
 * also the first node of a cluster from the time before nodes talked to each
 * other, which has no key yet. */
static bool makes_cluster_key(const struct node *n)
{
	const struct state *s = &n->state;

	return s->is_founder || (state_has_cluster(s) && !s->has_gossip &&
				 n->options->n_joins == 0);
}

/* Make sure that there is a key, if one is needed. 0, or a negative errno with
 * errmsg. */
static int prepare_key(const struct node *n, const char *path, char *errmsg)
{
	if (access(path, F_OK) == 0 || errno != ENOENT ||
	    n->options->seal == OPTIONS_CLEAR)
		return 0; /* if it is unusable, gossip reports that */
	if (makes_cluster_key(n))
		return gossip_keygen_file(path, errmsg);
	if (state_has_cluster(&n->state))
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "the cluster's secret key, '%.300s', is missing; copy "
			 "the file from another member's state, or name it "
			 "with --key-file",
			 path);
	else if (options_join_or_create(n->options))
		snprintf(
			errmsg, RING_ERRMSG_SIZE,
			"all nodes need the same secret key; create it once "
			"with 'ringfs keygen', and copy it to '%.250s' on each",
			path);
	else
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "this node needs the cluster's secret key to join; "
			 "copy the file 'key' from a member's state to "
			 "'%.250s', or name it with --key-file",
			 path);
	return -ENOKEY;
}

static enum gossip_preset preset_of(enum options_preset preset)
{
	switch (preset) {
	case OPTIONS_LOCAL:
		return GOSSIP_LOCAL;
	case OPTIONS_WAN:
		return GOSSIP_WAN;
	case OPTIONS_LAN:
		break;
	}
	return GOSSIP_LAN;
}

static enum gossip_seal seal_of(enum options_seal seal)
{
	switch (seal) {
	case OPTIONS_CLEAR:
		return GOSSIP_CLEAR;
	case OPTIONS_SEALED_AND_CLEAR:
		return GOSSIP_BOTH;
	case OPTIONS_SEALED:
		break;
	}
	return GOSSIP_SEALED;
}

int node_make_cluster(struct node *n, char *errmsg)
{
	node_drop_bad_joins(n);
	const struct options *o = n->options;
	const struct state *s = &n->state;
	char *key = keyfile_path(o, s->dir);
	size_t n_joins;
	char *const *joins = node_joins(n, &n_joins);
	struct gossip_config gossip = {.loop = &n->loop,
				       .advertise = o->advertise,
				       .dir = s->dir,
				       .key_file = key,
				       .seal = seal_of(o->seal),
				       .preset = preset_of(o->preset),
				       .cluster = s->cluster,
				       .self = s->node,
				       .boot = s->boot,
				       .name = o->name,
				       .version = VERSION,
				       .joins = (const char *const *)joins,
				       .n_joins = n_joins};
	struct ring_settings wanted = o->settings;

	wanted.lease_ms = RING_UNSET; /* 2.1.0 refuses any but its own */
	struct cluster_config config = {.gossip = gossip,
					.is_founder = s->is_founder,
					.wanted = wanted,
					.tags = o->tags,
					.n_tags = o->n_tags,
					.port = &n->port,
					.on_joined = on_cluster_joined,
					.on_refused = on_cluster_refused,
					.on_inquiry = node_report,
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
					.is_keyring_exempt = is_keyring_exempt,
					.data = n};
	int rc = prepare_key(n, key, errmsg);

	if (rc == 0)
		rc = cluster_create(&config, &n->cluster, errmsg);
	free(key);
	return rc;
}
