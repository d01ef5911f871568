/* SPDX-License-Identifier: MIT */
/* peers/NAME: the members and the facts about each; `self` is a link to our
 * own.
 *
 * A member is known to gossip, to the ring, or to both. The ring's values for
 * weight, vnodes and keys take precedence over what the member publishes. Names
 * and ids come from the table (fs/cluster/peers.h). After a change it is filled
 * again before it is next used, and at the latest at the end of the turn. With
 * thousands of members it rests in between, because filling it for every single
 * change would cost a CPU. Ids: 0 is self, the others are the numbers of the
 * table. */
#include "fs/vfs/vfs.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "fs/cluster/cluster.h"
#include "fs/status/facts.h"
#include "fs/cluster/peers.h"
#include "fs/status/status.h"
#include "fs/vfs/save.h"
#include "gossip/base/util.h"
#include "ring/absent.h"

#define SELF 0
#define REST 20 /* multiple of the time that filling takes */

static const char self_name[] = "self";

struct peers_dir {
	struct peers *table;
	bool is_stale;
	uint64_t rest_ms;  /* not filled earlier, unless somebody looks */
	bool is_heard;	   /* the initial members are no events */
	bool has_self;	   /* self exists, and was announced */
	const char *quiet; /* the kernel announces its removal; or NULL */
};

static struct peers_dir *dir_of(struct tree *t)
{
	void **data = tree_data(t, TREE_PEERS);

	if (*data == NULL) {
		struct peers_dir *d = xcalloc(1, sizeof(*d));

		d->table = peers_create();
		d->is_stale = true;
		*data = d;
	}
	return *data;
}

/* ---- One member ---- */

/* Return whether SWIM does not hear the node any more, although its lease is
 * renewed. The log shows the node as up until its lease has run out. Without a
 * majority, the log is outdated. */
static bool is_silent(const struct tree *t, const struct ring_node *node,
		      const struct peer *p)
{
	struct ring_status status;

	if (!node->up || (p->state != MEMBER_SUSPECT &&
			  p->state != MEMBER_DEAD && !p->owes_ack))
		return false;
	ring_status(t->ring, &status);
	return status.has_quorum;
}

/* Fill in what the ring knows about node. is_heard: out already has the facts
 * from gossip. */
static void put_node(const struct tree *t, const struct ring_node *node,
		     bool is_heard, struct peer *out)
{
	bool is_self = node->index == ring_self(t->ring);

	if (!is_heard)
		*out = (struct peer){
			.id = node->id,
			.name = node->name,
			.state = node->up || is_self ? MEMBER_ALIVE
						     : MEMBER_DEAD,
			.reach = is_self ? PEER_BOTH : PEER_NOT,
			.boot = node->boot,
			.since_us = node->up_us,
		};
	out->node = node->index;
	out->epoch = node->epoch;
	out->is_self = is_self;
	out->weight = node->weight;
	out->n_vnodes = node->n_vnodes;
	out->n_keys = node->n_keys;
	out->is_draining = node->is_draining;
	out->is_flapping = node->is_flapping;
	memcpy(out->zone, node->voting.zone, sizeof(out->zone));
	out->is_evicted = !node->up;
	if (node->up && node->disk > out->disk)
		out->disk = node->disk;
	/* Only the leader knows whether a voter is slower than the majority. */
	if (ring_node_role(t->ring, node->index) == RING_ROLE_VOTER &&
	    out->stall != RING_STALL_DAMAGED &&
	    (node->up || out->stall == RING_STALL_NONE))
		out->stall = ring_node_stall(t->ring, node->index);
	if (is_silent(t, node, out))
		out->reach = PEER_TCP;
	snprintf(out->role, sizeof(out->role), "%s",
		 node->is_client ? "client"
				 : peers_role_name(ring_node_role(
					   t->ring, node->index)));
	if (is_self && out->address[0] == '\0')
		snprintf(out->address, sizeof(out->address), "%s", t->address);
	if (is_self && out->version[0] == '\0')
		snprintf(out->version, sizeof(out->version), "%s", t->version);
}

/* Get the facts of a row of the table. Returns false if the member is gone, so
 * that the table is outdated. */
static bool find_peer(const struct tree *t, const struct peers_line *line,
		      struct peer *out)
{
	const struct ring_node *node = ring_node(t->ring, line->node);
	bool is_heard =
		t->cluster != NULL && cluster_find(t->cluster, &line->id, out);

	if (node != NULL)
		put_node(t, node, is_heard, out);
	/* Clocks are published relative to the time of the log. A member that is not up
	 * in ours, or has another epoch, may follow a fork, which has another time. */
	if (node == NULL || !node->up || out->clock_epoch != node->epoch)
		out->has_clock = false;
	out->is_retired =
		is_heard && out->state != MEMBER_LEFT &&
		ring_retirement(t->ring, &line->id) != RING_NOT_RETIRED;
	out->is_keyring_exempt = ring_is_keyring_exempt(t->ring, &line->id);
	out->shown = line->shown;
	out->since_us = line->since_us;
	return is_heard || node != NULL;
}

/* ---- The table ---- */

/* Add a node of the ring if the members know it. The ring may remember a node
 * that they have forgotten. */
static void put_ring_node(const struct tree *t, struct peers *table,
			  const struct ring_node *node)
{
	struct peer peer;
	bool is_heard = t->cluster != NULL &&
			cluster_find(t->cluster, &node->id, &peer);

	if (!is_heard && t->cluster != NULL &&
	    node->index != ring_self(t->ring))
		return;
	put_node(t, node, is_heard, &peer);
	peers_put(table, &peer);
}

static void on_event(void *data, const char *shown, enum peers_event event)
{
	static const enum herald_what whats[] = {
		[PEERS_CREATE] = HERALD_CREATE,
		[PEERS_DELETE] = HERALD_DELETE,
		[PEERS_MODIFY] = HERALD_MODIFY,
	};
	struct tree *t = data;
	const struct peers_dir *d = dir_of(t);

	if (event != PEERS_MODIFY)
		tree_touch(t, TREE_PEERS);
	if (!d->is_heard)
		return;
	if (event == PEERS_DELETE && d->quiet != NULL &&
	    strcmp(d->quiet, shown) == 0)
		return;
	tree_post(t, TREE_PEERS, shown, whats[event]);
}

/* Fill the table. This node comes first, so that it keeps its name. */
static void fill(struct tree *t, struct peers *table)
{
	const struct ring_node *self = ring_node(t->ring, ring_self(t->ring));
	const struct ring_node *node = NULL;
	uint32_t cursor = 0;
	struct peer peer;

	peers_begin(table);
	if (self != NULL)
		put_ring_node(t, table, self);
	while ((node = ring_next_node(t->ring, node)) != NULL)
		if (node != self)
			put_ring_node(t, table, node);
	while (t->cluster != NULL && cluster_next(t->cluster, &cursor, &peer))
		peers_put(table, &peer);
	peers_end(table, on_event, t);
}

static const struct peers *table_of(struct tree *t)
{
	struct peers_dir *d = dir_of(t);

	if (!d->is_stale)
		return d->table;
	uint64_t begin_us = status_spent_us();

	d->is_stale = false;
	fill(t, d->table);
	d->rest_ms = boot_ms() + (status_spent_us() - begin_us) * REST / 1000;
	if (!d->has_self && ring_self(t->ring) != RING_NONE) {
		d->has_self = true;
		on_event(t, self_name, PEERS_CREATE);
	}
	d->is_heard = true;
	return d->table;
}

static void peers_on_news(struct tree *t)
{
	dir_of(t)->is_stale = true;
}

/* Announce changes. The number of keys changes with every claim and is not
 * announced. A reader always gets the current facts; watchers are informed when
 * the table has rested, which takes a moment if there are thousands of
 * members. */
static uint64_t peers_on_flush(struct tree *t, uint64_t now_ms)
{
	const struct peers_dir *d = dir_of(t);

	if (d->is_stale && now_ms < d->rest_ms)
		return d->rest_ms;
	table_of(t);
	return UINT64_MAX;
}

struct peer *dir_peers_all(struct tree *t, size_t *n)
{
	const struct peers *table = table_of(t);
	struct peer *all = NULL;
	struct peers_line line;
	uint64_t cursor = 0;
	size_t cap = 0;

	*n = 0;
	while (peers_next(table, &cursor, &line)) {
		if (*n == cap) {
			cap = cap == 0 ? 16 : 2 * cap;
			all = xrealloc(all, cap * sizeof(*all));
		}
		*n += find_peer(t, &line, &all[*n]);
	}
	return all;
}

int dir_peers_forget(struct tree *t, const char *name, bool is_unlink)
{
	struct peers_dir *d = dir_of(t);
	struct peers_line line;
	struct peer peer;

	if (!peers_by_name(table_of(t), name, &line) ||
	    !find_peer(t, &line, &peer))
		return -ENOENT;
	if (t->cluster == NULL || peer.reach == PEER_TCP)
		return -EBUSY; /* a cluster of one node, or it has its lease */
	int rc = gossip_forget(cluster_gossip(t->cluster), &line.id);
	if (rc != 0)
		return rc;
	if (is_unlink) {
		tree_forget(t, TREE_PEERS, name);
		d->quiet = name;
	}
	d->is_stale = true;
	table_of(t);
	d->quiet = NULL;
	return 0;
}

/* ---- The directory ---- */

static bool self_line(struct tree *t, struct peers_line *out)
{
	uint32_t self = ring_self(t->ring);

	return self != RING_NONE &&
	       peers_by_id(table_of(t), &ring_node(t->ring, self)->id, out);
}

static bool line_of(struct tree *t, uint64_t id, struct peers_line *out)
{
	return id == SELF ? self_line(t, out)
			  : peers_by_number(table_of(t), id, out);
}

static int peers_lookup(struct tree *t, const struct node *at, const char *name,
			uint64_t *id)
{
	struct peers_line line;
	bool found;

	(void)at;
	if (strcmp(name, self_name) == 0) {
		found = self_line(t, &line);
		*id = SELF;
	} else {
		found = peers_by_name(table_of(t), name, &line);
		*id = found ? line.number : SELF;
	}
	return found ? 0 : -ENOENT;
}

bool dir_peers_find(struct tree *t, const char *name, struct gossip_id *id)
{
	struct peers_line line;
	uint64_t number;

	if (peers_lookup(t, NULL, name, &number) != 0 ||
	    !line_of(t, number, &line))
		return false;
	*id = line.id;
	return true;
}

static uint64_t *peers_list(struct tree *t, const struct node *at, size_t *n)
{
	const struct peers *table = table_of(t);
	uint64_t *ids = xcalloc(1, sizeof(*ids)), cursor = 0;
	struct peers_line line;

	(void)at;
	*n = 0;
	if (self_line(t, &line))
		ids[(*n)++] = SELF;
	while (peers_next(table, &cursor, &line)) {
		ids = xrealloc(ids, (*n + 1) * sizeof(*ids));
		ids[(*n)++] = line.number;
	}
	return ids;
}

static const char *peers_name_of(struct tree *t, const struct node *at,
				 uint64_t id)
{
	struct peers_line line;

	(void)at;
	if (!line_of(t, id, &line))
		return NULL;
	return id == SELF ? self_name : line.shown;
}

static int peers_attr(struct tree *t, uint64_t id, struct stat *st)
{
	struct peers_line line;
	struct peer peer;

	if (!line_of(t, id, &line) || !find_peer(t, &line, &peer))
		return -ENOENT;
	if (id == SELF)
		st->st_mode = S_IFLNK | 0777;
	st->st_mtim = st->st_ctim = tree_time_of(peer.since_us);
	return 0;
}

static int peers_readlink(struct tree *t, uint64_t id, struct text *out)
{
	struct peers_line line;

	if (id != SELF)
		return -EINVAL;
	if (!self_line(t, &line))
		return -ENOENT;
	text_puts(out, line.shown);
	return 0;
}

/* Return whether the log still counts on a daemon of p that may have died. A member
 * that answers with a higher boot count was either upgraded, or restarted. It
 * publishes its clock only once it has a lease, and by then the log knows which. */
static bool is_unconfirmed(const struct tree *t, const struct peer *p)
{
	const struct ring_node *node = ring_node(t->ring, p->node);

	if (node == NULL || !node->up || p->is_self)
		return false;
	return p->state != MEMBER_ALIVE ||
	       (p->boot != node->boot && !p->has_clock);
}

static int peers_render(struct tree *t, uint64_t id, struct text *out)
{
	struct peers_line line;
	struct peer peer;

	if (id == SELF || !line_of(t, id, &line) || !find_peer(t, &line, &peer))
		return -ENOENT;
	facts_peer(&peer, out);
	if (peer.n_acks != 0)
		text_printf(out, "acks %u\n", peer.n_acks);
	if (is_unconfirmed(t, &peer))
		text_puts(out, "unconfirmed 1\n");
	return 0;
}

/* Valid replies: err ENOENT, EBUSY, EPERM. */
static void peers_unlink(struct call *c)
{
	uint64_t id;
	int rc = peers_lookup(c->tree, NULL, c->name, &id);

	if (rc == 0)
		rc = id == SELF ? -EBUSY : call_may_administer(c);
	if (rc == 0)
		rc = dir_peers_forget(c->tree, c->name, true);
	call_reply(c, rc);
}

static void peers_finish(struct tree *t)
{
	struct peers_dir *d = *tree_data(t, TREE_PEERS);

	if (d == NULL)
		return;
	peers_destroy(d->table);
	free(d);
}

static void save(struct tree *t, struct buf *out)
{
	struct buf fields = {0};

	peers_save(dir_of(t)->table, &fields);
	tree_save_fields(&fields, out);
}

/* Announce what has changed during the upgrade. */
static void load(struct tree *t, struct bytes_in *in)
{
	struct bytes_in fields = tree_load_fields(in);

	if (bytes_left(&fields) == 0)
		return;
	table_of(t);
	peers_report_since(dir_of(t)->table, &fields);
}

static const struct files files_peers = {
	.attr = peers_attr,
	.render = peers_render,
	.readlink = peers_readlink,
};

const struct dir dir_peers = {
	.which = TREE_PEERS,
	.name = "peers",
	.flags = DIR_HERALDED | DIR_WRITABLE,
	.files = &files_peers,
	.lookup = peers_lookup,
	.list = peers_list,
	.name_of = peers_name_of,
	.unlink = peers_unlink,
	.on_status = peers_on_news,
	.on_peers = peers_on_news,
	.on_flush = peers_on_flush,
	.save = save,
	.load = load,
	.finish = peers_finish,
};
