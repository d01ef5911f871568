/* SPDX-License-Identifier: MIT */
/* Several groups in one process, in virtual time. The network is in memory; it
 * delays, loses, repeats and cuts messages, and has a slow lane for bulk data.
 * Disks take time, or hang; if a node is killed, they lose what they had not
 * finished.
 *
 * The replicated machine is a table of slots, and each entry writes one of
 * them. Every entry that is applied is compared with what other nodes have
 * applied at the same index. */
#ifndef TESTS_UNIT_LOG_GROUP_RIG_H
#define TESTS_UNIT_LOG_GROUP_RIG_H

#include <errno.h>
#include <stdbool.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/mem.h"
#include "ring/log/group.h"
#include "tests/unit/log/places.h"
#include "tests/unit/scratch.h"

#define RIG_NODES   12
#define RIG_SLOTS   512
#define RIG_HISTORY (1u << 20)

struct machine {
	uint64_t applied, n, hash; /* last index; entries; their hash */
	uint64_t slot[RIG_SLOTS];
	uint32_t size[RIG_SLOTS]; /* of the payload in the slot */
	bool dirty[RIG_SLOTS];
	unsigned n_slices; /* that are left of a snapshot */
};

struct rig_node {
	struct group *g;
	struct machine m, collected; /* the latter as of the last snapshot */
	struct gossip_id id;
	char dir[512];
	uint64_t tick_ms, log_ms, store_ms; /* when due; idle: UINT64_MAX */
	unsigned log_delay, store_delay;    /* at most, in ms per batch */
	bool paused, log_hangs, store_hangs;
	bool is_moved, is_rebooted; /* at its next start */
	unsigned n_resets;
	size_t sent_bytes, sent_bulk; /* in bytes, to all nodes */
};

struct rig_message {
	uint64_t at_ms, order;
	unsigned from, to;
	bool bulk;
	size_t len;
	uint8_t *bytes;
	struct rig_message *next;
};

static struct {
	uint64_t seed, now_ms, order;
	struct rig_node node[RIG_NODES];
	unsigned n;
	bool cut[RIG_NODES][RIG_NODES];		   /* from, to */
	uint64_t lane_ms[RIG_NODES][RIG_NODES][2]; /* when it is free again */
	unsigned delay_ms, loss, repeats;	   /* the latter per 1000 */
	unsigned bulk_bytes_per_ms;
	struct rig_message *queue;
	size_t queued[RIG_NODES][RIG_NODES][2];
	size_t sent[RIG_NODES][RIG_NODES]; /* bytes, arrived or not */
	uint64_t history[RIG_HISTORY];	   /* hash of the entry at each index */
	uint64_t last_index;		   /* of the last entry in history */
	uint32_t snapshot_entries, trailing_entries;
	/* Called before a message is sent; false: drop it. */
	bool (*on_send)(unsigned from, unsigned to, bool bulk,
			const uint8_t *bytes, size_t len);
	/* See group_config. */
	void (*send_now)(void *data, const struct gossip_id *to, bool bulk,
			 const void *bytes, size_t len);
	bool is_verbose;
	bool may_fork; /* nodes may apply different entries */
	bool has_readers, is_distant, has_witness;
	bool threads; /* real disks and time; set before rig_make() */
	int in_disk;  /* the node whose disk is working now, or -1 */
} rig;

static inline unsigned rig_random(unsigned n)
{
	return n ? (unsigned)(check_random(&rig.seed) % n) : 0;
}

/* ---- The replicated machine ---- */

static inline int rig_apply(void *data, uint64_t index, const void *bytes,
			    size_t len)
{
	struct rig_node *node = data;
	struct machine *m = &node->m;
	uint64_t id, hash = XXH3_64bits(bytes, len) | 1;

	check(index > m->applied, "entry %llu again after %llu",
	      (unsigned long long)index, (unsigned long long)m->applied);
	check(len >= 8 && index < RIG_HISTORY, "entry");
	check(rig.history[index] == 0 || rig.history[index] == hash ||
		      rig.may_fork,
	      "node %td has another entry %llu", node - rig.node,
	      (unsigned long long)index);
	rig.history[index] = hash;
	if (index > rig.last_index)
		rig.last_index = index;
	memcpy(&id, bytes, 8);
	m->applied = index;
	m->n++;
	m->hash = m->hash * 0x9e3779b97f4a7c15 + hash;
	m->slot[id % RIG_SLOTS] = id;
	m->size[id % RIG_SLOTS] = (uint32_t)len;
	m->dirty[id % RIG_SLOTS] = true;
	return 0;
}

/* A snapshot takes one to four calls. */
static inline bool rig_collect(void *data, struct store_batch *out)
{
	struct rig_node *node = data;
	const struct machine *m = &node->collected;
	static uint8_t payload[17 << 20];

	if (node->m.n_slices == 0) {
		node->collected = node->m;
		memset(node->m.dirty, 0, sizeof(node->m.dirty));
		node->m.n_slices = 1 + node->m.applied % 4;
	}
	if (--node->m.n_slices > 0)
		return false;
	for (unsigned i = 0; i < RIG_SLOTS; i++) {
		if (!m->dirty[i])
			continue;
		buf_u64(&out->records, i + 1);
		buf_u32(&out->records, 16 + m->size[i]);
		buf_u64(&out->records, i);
		buf_u64(&out->records, m->slot[i]);
		buf_put(&out->records, payload, m->size[i]);
		out->n_records++;
	}
	buf_u64(&out->meta, m->applied);
	buf_u64(&out->meta, m->n);
	buf_u64(&out->meta, m->hash);
	return true;
}

static inline struct machine *rig_make_machine(void *data)
{
	(void)data;
	return xcalloc(1, sizeof(struct machine));
}

static inline int rig_load_key(struct machine *m, const void *record,
			       size_t len)
{
	struct bytes_in r = bytes_in_of(record, len);
	uint64_t i = bytes_u64(&r);

	if (i >= RIG_SLOTS)
		return -EBADMSG;
	m->slot[i] = bytes_u64(&r);
	m->size[i] = (uint32_t)bytes_left(&r);
	return r.bad ? -EBADMSG : 0;
}

static inline int rig_load_meta(struct machine *m, const void *meta, size_t len)
{
	struct bytes_in r = bytes_in_of(meta, len);

	m->applied = bytes_u64(&r);
	m->n = bytes_u64(&r);
	m->hash = bytes_u64(&r);
	return r.bad ? -EBADMSG : 0;
}

static inline int rig_load_end(struct machine *m)
{
	(void)m;
	return 0;
}

static inline void rig_drop(struct machine *m)
{
	free(m);
}

static inline void rig_use(void *data, struct machine *machine)
{
	struct rig_node *node = data;

	node->n_resets += node->g != NULL;
	node->m = *machine;
	free(machine);
}

/* ---- The network ---- */

static inline void rig_enqueue(unsigned from, unsigned to, bool bulk,
			       const uint8_t *bytes, size_t len)
{
	struct rig_message *m = xcalloc(1, sizeof(*m)), **at = &rig.queue;
	uint64_t *free_ms = &rig.lane_ms[from][to][bulk];

	m->at_ms = rig.now_ms + 1 + rig_random(rig.delay_ms);
	if (m->at_ms < *free_ms)
		m->at_ms = *free_ms; /* a stream keeps its order */
	if (bulk && rig.bulk_bytes_per_ms > 0)
		m->at_ms += len / rig.bulk_bytes_per_ms;
	*free_ms = m->at_ms;
	m->order = rig.order++;
	m->from = from;
	m->to = to;
	m->bulk = bulk;
	m->len = len;
	m->bytes = memcpy(xmalloc(len), bytes, len);
	rig.queued[from][to][bulk] += len;
	while (*at != NULL && (*at)->at_ms <= m->at_ms)
		at = &(*at)->next;
	m->next = *at;
	*at = m;
}

/* Cut node i off from all others, or connect it again. */
static inline void rig_cut_off(unsigned i, bool is_cut)
{
	for (unsigned j = 0; j < rig.n; j++)
		rig.cut[i][j] = rig.cut[j][i] = is_cut;
}

static inline unsigned rig_find(const struct gossip_id *id)
{
	return id->b[15] - 1u;
}

static inline void rig_send(void *data, const struct gossip_id *to, bool bulk,
			    const void *bytes, size_t len)
{
	struct rig_node *node = data;
	unsigned from = (unsigned)(node - rig.node), t = rig_find(to);

	check(t < rig.n && t != from, "a message to node %u", t);
	node->sent_bytes += len;
	rig.sent[from][t] += len;
	node->sent_bulk += bulk ? len : 0;
	if (rig.on_send != NULL && !rig.on_send(from, t, bulk, bytes, len))
		return;
	if (rig.cut[from][t] || rig_random(1000) < rig.loss)
		return;
	if (rig.queued[from][t][bulk] > 0 &&
	    rig.queued[from][t][bulk] + len > (4u << 20))
		return; /* the transport drops it, too */
	rig_enqueue(from, t, bulk, bytes, len);
	if (rig_random(1000) < rig.repeats)
		rig_enqueue(from, t, bulk, bytes, len);
}

/* Messages for a stopped node wait in the queue, in order. */
static inline void rig_deliver(void)
{
	struct rig_message **at = &rig.queue;

	while (*at != NULL && (*at)->at_ms <= rig.now_ms) {
		struct rig_message *m = *at;
		struct rig_node *to = &rig.node[m->to];

		if (to->paused) {
			at = &m->next;
			continue;
		}
		*at = m->next;
		rig.queued[m->from][m->to][m->bulk] -= m->len;
		if (to->g != NULL && !rig.cut[m->from][m->to])
			group_recv(to->g, rig.now_ms, &rig.node[m->from].id,
				   m->bytes, m->len);
		free(m->bytes);
		free(m);
	}
}

/* ---- Nodes ---- */

static inline void rig_on_log(void *data, int level, const char *line)
{
	struct rig_node *node = data;

	if (rig.is_verbose)
		printf("# %llu node %td: %d %s\n",
		       (unsigned long long)rig.now_ms, node - rig.node, level,
		       line);
}

static inline void rig_wake(void *data)
{
	(void)data;
}

static inline int rig_peek(void *data, const void *bytes, size_t len)
{
	(void)data;
	(void)bytes;
	(void)len;
	return 0;
}

static char rig_errmsg[RING_ERRMSG_SIZE];

/* 0, or group_open's error. */
static inline int rig_open(unsigned i, bool create)
{
	struct rig_node *node = &rig.node[i];
	struct group_config config = {.dir = node->dir,
				      .cluster = {{9}},
				      .node = node->id,
				      .create = create,
				      .join = !create,
				      .is_moved = node->is_moved,
				      .is_rebooted = node->is_rebooted,
				      .is_distant = rig.is_distant,
				      .has_witness = rig.has_witness,
				      .apply = rig_apply,
				      .collect = rig_collect,
				      .make = rig_make_machine,
				      .load_key = rig_load_key,
				      .load_meta = rig_load_meta,
				      .load_end = rig_load_end,
				      .use = rig_use,
				      .drop = rig_drop,
				      .on_log = rig_on_log,
				      .send = rig_send,
				      .send_now = rig.send_now,
				      .wake = rig_wake,
				      .data = node,
				      .snapshot_entries = rig.snapshot_entries,
				      .trailing_entries = rig.trailing_entries,
				      .seed = check_random(&rig.seed) | 1,
				      .inline_jobs = !rig.threads};

	node->log_ms = node->store_ms = UINT64_MAX;
	node->tick_ms = rig.now_ms;
	node->paused = node->log_hangs = node->store_hangs = false;
	return group_open(&config, rig.now_ms, rig_peek, &node->g, rig_errmsg);
}

static inline void rig_start(unsigned i, bool create)
{
	int rc = rig_open(i, create);

	check(rc == 0, "node %u: %s: %s", i, strerror(-rc), rig_errmsg);
}

static inline void rig_kill(unsigned i)
{
	if (rig.node[i].g == NULL)
		return;
	struct group *g = rig.node[i].g;

	rig.node[i].g = NULL;
	if (rig.threads)
		group_close(g);
	else
		group_abandon(g);
}

static inline void rig_wipe(unsigned i)
{
	rig_kill(i);
	scratch_remove(rig.node[i].dir);
	check_int(mkdir(rig.node[i].dir, 0700), 0);
}

/* Stop the node, and copy its directory with one suffix to that with another. */
static inline void rig_copy_state(unsigned i, const char *from, const char *to)
{
	const char *dir = rig.node[i].dir;
	char command[2048];

	rig_kill(i);
	(void)snprintf(command, sizeof(command),
		       "rm -rf '%s%s' && cp -r '%s%s' '%s%s'", dir, to, dir,
		       from, dir, to);
	/* NOLINTNEXTLINE(cert-env33-c,bugprone-command-*): the test has made these paths */
	check_int(system(command), 0);
}

static inline void rig_step_disks(struct rig_node *node)
{
	bool done = false;

	if (node->log_ms == UINT64_MAX)
		node->log_ms = rig.now_ms + rig_random(node->log_delay + 1);
	if (node->store_ms == UINT64_MAX)
		node->store_ms = rig.now_ms + rig_random(node->store_delay + 1);
	rig.in_disk = (int)(node - rig.node);
	if (node->log_ms <= rig.now_ms && !node->log_hangs) {
		done |= group_disk_step(node->g, true);
		node->log_ms = UINT64_MAX;
	}
	if (node->store_ms <= rig.now_ms && !node->store_hangs) {
		done |= group_disk_step(node->g, false);
		node->store_ms = UINT64_MAX;
	}
	rig.in_disk = -1;
	if (done)
		group_wake(node->g, rig.now_ms);
}

static inline uint64_t rig_clock_ms(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (uint64_t)ts.tv_sec * 1000 + (uint64_t)ts.tv_nsec / 1000000;
}

/* In real time, a turn takes a millisecond or more. */
static inline void rig_pass_time(void)
{
	if (!rig.threads) {
		rig.now_ms++;
		return;
	}
	usleep(1000);
	rig.now_ms = rig_clock_ms();
}

/* A node that hears no leader asks the others for the log, one after the
 * other. */
static inline void rig_read(unsigned i)
{
	struct group *g = rig.node[i].g;
	struct group_status s;
	unsigned other;

	if (!rig.has_readers)
		return;
	group_status(g, &s);
	other = rig_random(rig.n);
	if (!s.has_leader && other != i)
		group_follow(g, rig.now_ms, &rig.node[other].id);
	group_feed(g, rig.now_ms, false);
}

static inline void rig_turn(void)
{
	rig_pass_time();
	rig_deliver();
	for (unsigned i = 0; i < rig.n; i++) {
		struct rig_node *node = &rig.node[i];

		if (node->g == NULL || node->paused)
			continue;
		if (rig.threads)
			group_wake(node->g, rig.now_ms);
		else
			rig_step_disks(node);
		if (group_due_ms(node->g) <= rig.now_ms)
			group_tick(node->g, rig.now_ms);
		rig_read(i);
	}
}

static inline void rig_run(unsigned ms)
{
	while (ms-- > 0)
		rig_turn();
}

/* ---- Questions and requests ---- */

static inline struct group_status rig_status(unsigned i)
{
	struct group_status s = {0};

	if (rig.node[i].g != NULL)
		group_status(rig.node[i].g, &s);
	return s;
}

static inline void rig_check_servers(void)
{
	for (unsigned i = 0; i < rig.n; i++) {
		const struct group *g = rig.node[i].g;

		check(g == NULL || places_accept_log(g), "node %u", i);
		check(g == NULL || places_accept_snapshot(g), "node %u", i);
	}
}

/* The node that leads and is in contact with its voters, or -1. */
static inline int rig_leader(void)
{
	for (unsigned i = 0; i < rig.n; i++) {
		struct group_status s = rig_status(i);

		if (s.is_leader && s.in_contact && !rig.node[i].paused)
			return (int)i;
	}
	return -1;
}

static inline unsigned rig_wait_leader(unsigned ms)
{
	while (ms-- > 0 && rig_leader() < 0)
		rig_turn();
	check(rig_leader() >= 0, "no leader at %llu",
	      (unsigned long long)rig.now_ms);
	return (unsigned)rig_leader();
}

/* Propose an entry of size bytes. 0 or -EAGAIN. */
static inline int rig_propose(unsigned i, uint64_t id, size_t size)
{
	static const uint8_t zeros[1 << 20];
	struct buf b = {0};

	buf_u64(&b, id);
	buf_put(&b, zeros, size - 8);
	int rc = group_propose(rig.node[i].g, rig.now_ms, &b);

	free(b.base);
	return rc;
}

static inline bool rig_are_equal(void)
{
	const struct machine *first = NULL;

	for (unsigned i = 0; i < rig.n; i++) {
		const struct machine *m = &rig.node[i].m;

		if (rig.node[i].g == NULL)
			continue;
		first = first != NULL ? first : m;
		if (m->applied != rig.last_index || m->hash != first->hash)
			return false;
	}
	return true;
}

static inline void rig_wait_equal(unsigned ms)
{
	while (ms-- > 0 && !rig_are_equal())
		rig_turn();
	for (unsigned i = 0; i < rig.n && !rig_are_equal(); i++) {
		struct group_status s = rig_status(i);

		printf("# node %u: applied %llu of %llu, %llu, role %d, term "
		       "%llu%s%s\n",
		       i, (unsigned long long)rig.node[i].m.applied,
		       (unsigned long long)rig.last_index,
		       (unsigned long long)s.applied, s.role,
		       (unsigned long long)s.term, s.is_leader ? " leads" : "",
		       s.failed ? s.errmsg : "");
	}
	check(rig_are_equal(), "the machines differ");
	for (unsigned i = 1; i < rig.n; i++)
		if (rig.node[0].g != NULL && rig.node[i].g != NULL)
			check(memcmp(rig.node[0].m.slot, rig.node[i].m.slot,
				     sizeof(rig.node[0].m.slot)) == 0,
			      "the slots of node %u differ", i);
}

static inline bool rig_find_server(unsigned at, unsigned node,
				   struct group_server *out)
{
	struct group_server s[16];
	size_t n = group_servers(rig.node[at].g, s, 16);

	for (size_t i = 0; i < n; i++) {
		if (memcmp(&s[i].node, &rig.node[node].id, 16) != 0)
			continue;
		*out = s[i];
		return true;
	}
	return false;
}

/* Propose n entries, from *next_id on, through whoever leads, and wait until
 * they are applied. */
static inline void rig_write(uint64_t *next_id, unsigned n, size_t size)
{
	uint64_t until = rig.now_ms + 60000;

	while (n > 0 && rig.now_ms < until) {
		int l = rig_leader();

		while (l >= 0 && n > 0 &&
		       rig_propose((unsigned)l, *next_id, size) == 0) {
			++*next_id;
			if (--n % 16 == 0)
				break;
		}
		rig_turn();
	}
	check_int(n, 0);
	rig_run(50);
}

/* Change a node's role; ask whoever leads until it is done. */
static inline void rig_change(enum group_change_kind kind, unsigned node,
			      uint64_t server, enum ring_role want)
{
	for (unsigned t = 0; t < 30000; t++) {
		int l = rig_leader();
		struct group_server s = {.role = RING_ROLE_NONE};
		struct group_status st;

		if (l >= 0) {
			st = rig_status((unsigned)l);
			if (!rig_find_server((unsigned)l, node, &s))
				s.role = RING_ROLE_NONE;
			if (s.role == want && !st.is_changing)
				return;
			if (t % 100 == 0 && s.role != want)
				group_change(rig.node[l].g, rig.now_ms, kind,
					     server, &rig.node[node].id);
		}
		rig_turn();
	}
	check(false, "change %d of node %u is not done", kind, node);
}

static inline void rig_join(unsigned node, bool voter)
{
	uint64_t server = group_server_id(rig.node[node].g);

	rig_change(GROUP_ADD, node, server, RING_ROLE_SPARE);
	rig_change(GROUP_TO_STANDBY, node, server, RING_ROLE_STANDBY);
	if (voter)
		rig_change(GROUP_TO_VOTER, node, server, RING_ROLE_VOTER);
}

static inline void rig_begin(uint64_t seed)
{
	memset(&rig, 0, sizeof(rig));
	places_forget();
	rig.seed = seed;
	rig.now_ms = 1000;
	rig.delay_ms = 3;
	rig.in_disk = -1;
	rig.is_verbose = getenv("VERBOSE") != NULL;
}

/* Run each test with a seed of its own, or only number $ONLY. */
static inline void rig_run_tests(uint64_t seed, void (*const tests[])(void),
				 size_t n)
{
	const char *only = getenv("ONLY");

	for (size_t i = 0; i < n; i++) {
		if (only != NULL && (size_t)atoi(only) != i)
			continue;
		rig_begin(seed + i);
		tests[i]();
	}
}

/* Start one more node. create: it creates the cluster. */
static inline void rig_add(bool create)
{
	static unsigned number;
	unsigned i = rig.n++;
	struct rig_node *node = &rig.node[i];

	snprintf(node->dir, sizeof(node->dir), "%s/%u-%u", scratch_dir,
		 number++, i);
	check_int(mkdir(node->dir, 0700), 0);
	node->id.b[15] = (uint8_t)(i + 1);
	rig_start(i, create);
}

/* Start n voters; the first one creates the cluster. */
static inline void rig_make(unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		rig_add(i == 0);
	rig_wait_leader(1000);
	for (unsigned i = 1; i < n; i++)
		rig_join(i, true);
}

static inline void rig_end(void)
{
	for (unsigned i = 0; i < rig.n; i++) {
		rig_kill(i);
		scratch_remove(rig.node[i].dir);
	}
	while (rig.queue != NULL) {
		struct rig_message *m = rig.queue;

		rig.queue = m->next;
		free(m->bytes);
		free(m);
	}
}

#endif
