/* SPDX-License-Identifier: MIT */
/* A group from start to end. The log and the store are opened and loaded, then
 * the workers run, and each of them closes what it uses. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <inttypes.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "ring/disk/witness.h"

#define CATCH_UP_ROUNDS 100
#define CATCH_UP_MS	10000
#define INSTALL_MS	10000 /* then the library asks again; a copy goes on */
#define CLOSE_SECONDS	5     /* to wait for a disk that hangs */

struct close_job {
	struct disk_job job;
	struct group *g;
};

static int open_wal(struct group *g, bool create, char *errmsg)
{
	struct wal_config config = {.dir = g->dir,
				    .cluster = g->config.cluster,
				    .node = g->config.node,
				    .generation = g->config.generation,
				    .segment_bytes = WAL_SEGMENT_BYTES,
				    .has_witness = g->config.has_witness};
	int rc = wal_open(&config, create, &g->wal, &g->found, errmsg);

	if (rc == 0 && g->found.torn_bytes > 0)
		group_say(g, 5,
			  "removed %" PRIu64
			  " bytes at the end of the log, which a crash had "
			  "left incomplete",
			  g->found.torn_bytes);
	return rc;
}

static int start_server(struct group *g, char *errmsg)
{
	char address[33];

	gossip_id_text(&g->config.node, address);
	group_io_set(g);
	int rc = raft_init(&g->raft, &g->io, &g->fsm, g->found.server, address);

	if (rc != 0) {
		snprintf(errmsg, RING_ERRMSG_SIZE, "consensus: %s",
			 raft_strerror(rc));
		return rc == RAFT_NOMEM ? -ENOMEM : -EIO;
	}
	raft_set_election_timeout(&g->raft, (unsigned)group_election_ms(g));
	raft_set_heartbeat_timeout(&g->raft, HEARTBEAT_MS);
	raft_set_pre_vote(&g->raft, true);
	raft_set_max_catch_up_rounds(&g->raft, CATCH_UP_ROUNDS);
	raft_set_max_catch_up_round_duration(&g->raft, CATCH_UP_MS);
	raft_set_install_snapshot_timeout(&g->raft, INSTALL_MS);
	raft_set_capacity_threshold(&g->raft, 0);
	raft_set_snapshot_threshold(&g->raft, g->config.snapshot_entries);
	raft_set_snapshot_trailing(&g->raft, g->config.trailing_entries);
	libraft_stop_tracing(g);
	return 0;
}

int group_sole_voter(const struct group *g, struct raft_configuration *out)
{
	char address[33];

	gossip_id_text(&g->config.node, address);
	raft_configuration_init(out);
	return raft_configuration_add(out, g->found.server, address,
				      RAFT_VOTER);
}

/* Begin a new log: entry 1 makes this server the only voter. */
static int bootstrap(struct group *g, char *errmsg)
{
	struct raft_configuration conf;
	int rc = group_sole_voter(g, &conf);

	if (rc == 0)
		rc = raft_bootstrap(&g->raft, &conf);
	raft_configuration_close(&conf);
	if (rc == 0) { /* read back what was written */
		wal_close(g->wal);
		g->wal = NULL;
		wal_found_finish(&g->found);
		return open_wal(g, false, errmsg);
	}
	snprintf(errmsg, RING_ERRMSG_SIZE, "%s/wal: cannot be started: %s",
		 g->config.dir, raft_strerror(rc));
	return rc == RAFT_NOSPACE ? -ENOSPC : -EIO;
}

/* Finish an installation that was interrupted: the new store is in place, but
 * the log does not begin behind it yet. */
static int begin_behind(struct group *g, uint64_t index, char *errmsg)
{
	int rc = wal_restart(g->wal, index + 1);

	if (rc == 0) { /* read back what was written */
		wal_close(g->wal);
		g->wal = NULL;
		wal_found_finish(&g->found);
		return open_wal(g, false, errmsg);
	}
	snprintf(errmsg, RING_ERRMSG_SIZE, "%s/wal: cannot be written: %s",
		 g->dir, strerror(-rc));
	return rc;
}

/* Check that there is no gap between the log and the store. */
static int check_gap(struct group *g, char *errmsg)
{
	struct raft_snapshot s = {0};
	const struct wal_found *f = &g->found;
	bool replaced = false;

	if (g->meta.snapshot.len > 0) {
		if (group_io_snapshot(&g->meta.snapshot, &s, &replaced) != 0) {
			snprintf(errmsg, RING_ERRMSG_SIZE,
				 "%s/store: its snapshot record cannot be "
				 "decoded",
				 g->dir);
			return -EUCLEAN;
		}
		raft_configuration_close(&s.configuration);
	}
	uint64_t last = f->first + f->n_entries - 1;

	g->applied_at_snapshot = s.index;
	if (replaced && f->first <= s.index)
		return begin_behind(g, s.index, errmsg);
	if (f->first <= s.index + 1 && last >= s.index)
		return 0;
	snprintf(errmsg, RING_ERRMSG_SIZE,
		 "%s: the log has entries %" PRIu64 " to %" PRIu64
		 ", the store is as of entry %" PRIu64 ": entries are missing "
		 "between them",
		 g->dir, f->first, last, (uint64_t)s.index);
	return -EUCLEAN;
}

/* The other nodes may have lost their keys, too, so keep a store that has any. */
static int give_up_store(struct group *g, char *errmsg)
{
	int n = store_set_aside(g->dir);

	if (n < 0) {
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%s/store: cannot be set aside: %s", g->dir,
			 strerror(-n));
		return n;
	}
	if (n == 0)
		store_remove(g->dir);
	else
		group_say(g, 4,
			  "the store has no log any more, and was set aside in "
			  "'%s/damaged-%d'; it can be removed once this node "
			  "is ready",
			  g->dir, n);
	return 0;
}

/* Open and load the store. If the log never had an entry, and others are to
 * fill it, the store belongs to a log that is lost: give it up first. */
static int load_store(struct group *g, char *errmsg)
{
	bool is_new = g->found.first == 1 && g->found.n_entries == 0;
	struct machine *machine;
	int rc = 0;

	if (is_new && g->config.join && !g->config.create)
		rc = give_up_store(g, errmsg);
	if (rc == 0)
		rc = store_open(g->dir, &g->store, errmsg);
	if (rc == 0)
		rc = group_load_machine(g, g->store, &machine,
					&g->meta.snapshot, errmsg);
	if (rc == 0)
		g->config.use(g->config.data, machine);
	if (rc == -EBADMSG) {
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%s/store: a record cannot be decoded, or the records "
			 "are inconsistent",
			 g->dir);
		rc = -EUCLEAN;
	}
	return rc;
}

/* Show the caller the first command in the log, before anything else is
 * done. */
static int peek_log(const struct group *g,
		    int (*peek)(void *data, const void *bytes, size_t len))
{
	for (size_t i = 0; i < g->found.n_entries; i++) {
		const struct wal_entry *e = &g->found.entry[i];
		struct raft_buffer b = {.base = (void *)e->data, .len = e->len};
		size_t len;

		if (e->type != RAFT_COMMAND)
			continue;
		const uint8_t *bytes = group_entry_bytes(&b, &len);

		return bytes ? peek(g->config.data, bytes, len) : 0;
	}
	return 0;
}

static int flush_once(void *wal)
{
	return wal_sync(wal);
}

static int flush_log(void *data)
{
	struct group *g = data;

	if (g->wal == NULL) /* closed, and flushed by that */
		return 0;
	g->n_syncs++;
	int rc = group_io_retry_full(g, g->log_disk, flush_once, g->wal);

	if (rc == 0 && wal_has_lost_segment(g->wal))
		rc = -ENOENT;
	return rc == 0 && group_has_lost_store(g) ? GROUP_STORE_REMOVED : rc;
}

static void start_workers(struct group *g)
{
	struct disk_config log = {.name = "ringfs-log",
				  .flush = flush_log,
				  .flush_data = g,
				  .wake = g->config.wake,
				  .wake_data = g->config.data,
				  .inline_jobs = g->config.inline_jobs};
	struct disk_config store = {.name = "ringfs-store",
				    .wake = g->config.wake,
				    .wake_data = g->config.data,
				    .inline_jobs = g->config.inline_jobs};

	g->store_files = store_files(g->dir);
	g->log_disk = disk_create(&log);
	g->store_disk = disk_create(&store);
	/* A worker that hangs in a dead disk survives SIGKILL, and keeps
	 * everything open that is in its descriptor table. So the loop gets its
	 * own table here: if the mount's device were in the worker's, callers
	 * would hang as well. */
	if (!g->config.inline_jobs && unshare(CLONE_FILES) == 0) {
		wal_leave(g->wal);
		store_leave(g->store);
	}
}

static int close_store_work(struct disk_job *job)
{
	struct group *g = ((struct close_job *)job)->g;

	group_install_discard(g);
	pthread_mutex_lock(&g->store_files_lock);
	store_close(g->store);
	g->store_files = 0;
	pthread_mutex_unlock(&g->store_files_lock);
	g->store = NULL;
	return 0;
}

static int close_wal_work(struct disk_job *job)
{
	struct group *g = ((struct close_job *)job)->g;

	wal_close(g->wal);
	g->wal = NULL;
	return 0;
}

static void close_done(struct disk_job *job)
{
	free(job);
}

/* Post a job that closes what d uses, as the last one of d. */
static void post_close(struct group *g, struct disk *d,
		       int (*work)(struct disk_job *job))
{
	struct close_job *c = xcalloc(1, sizeof(*c));

	*c = (struct close_job){.job = {.work = work, .done = close_done},
				.g = g};
	disk_post(d, &c->job);
}

/* End the workers. Each closes what it uses, the store's worker first, because
 * it uses the log, too. False: a worker hangs in the disk, and is left behind
 * with what it uses. */
static bool end_workers(struct group *g)
{
	uint64_t until_ms = boot_ms() + CLOSE_SECONDS * UINT64_C(1000);

	post_close(g, g->store_disk, close_store_work);
	bool ended = disk_destroy(g->store_disk, until_ms);

	if (ended)
		post_close(g, g->log_disk, close_wal_work);
	return disk_destroy(g->log_disk, until_ms) && ended;
}

static void release(struct group *g)
{
	group_net_finish(g);
	tail_finish(&g->tail);
	wal_found_finish(&g->found);
	store_batch_finish(&g->meta);
	g->config.drop(g->copy_machine);
	g->config.drop(g->received);
	store_close(g->copy);
	store_close(g->store);
	wal_close(g->wal);
	pthread_mutex_destroy(&g->store_files_lock);
	free(g->dir);
	free(g);
}

/* If this server is the only voter, begin a new term. It leads as soon as it
 * starts, and the library lets it lead in its old term. In that term it may
 * have sent entries that it had not written when it was killed: other servers
 * would take its next entries for those. */
static void begin_alone(struct group *g)
{
	struct raft_configuration c;
	unsigned n = 0, self = 0;

	if (group_recover_configuration(g, &c) != 0)
		return;
	for (unsigned i = 0; i < c.n; i++) {
		n += c.servers[i].role == RAFT_VOTER;
		self += c.servers[i].role == RAFT_VOTER &&
			c.servers[i].id == g->found.server;
	}
	raft_configuration_close(&c);
	if (n == 1 && self == 1)
		group_io_begin_term(g);
}

static struct group *group_create(const struct group_config *config)
{
	struct group *g = xcalloc(1, sizeof(*g));

	g->config = *config;
	g->dir = mem_check(strdup(config->dir));
	g->config.dir = g->dir;
	if (config->snapshot_entries == 0)
		g->config.snapshot_entries = SNAPSHOT_ENTRIES;
	if (config->trailing_entries == 0)
		g->config.trailing_entries = TRAILING_ENTRIES;
	pthread_mutex_init(&g->store_files_lock, NULL);
	g->appends_tail = &g->appends;
	g->held_tail = &g->held;
	g->leader_heard_ms = g->notice_at_ms = g->slow_since_ms = NEVER;
	g->feed_at_ms = NEVER;
	return g;
}

static void load_timeline(struct group *g)
{
	struct timeline *h = &g->timeline.now;

	witness_read_timeline(wal_witness(g->wal), h);
	if (h->generation != g->generation)
		*h = (struct timeline){.generation = g->generation};
}

/* Load log and store, and prepare the library, so that it can be started with
 * them. */
static int load(struct group *g, char *errmsg)
{
	const struct group_config *config = &g->config;
	int rc = open_wal(g, config->create || config->join, errmsg);

	if (rc == 0)
		rc = load_store(g, errmsg);
	if (rc == 0)
		rc = start_server(g, errmsg);
	if (rc != 0)
		return rc;
	if (config->create && g->found.n_entries == 0 &&
	    g->meta.snapshot.len == 0)
		rc = bootstrap(g, errmsg);
	if (rc == 0)
		rc = check_gap(g, errmsg);
	if (rc != 0)
		libraft_close(g);
	g->generation = g->found.generation;
	g->last_term = g->found.term;
	g->last_vote = g->found.vote;
	if (rc == 0 && config->has_witness)
		load_timeline(g);
	return rc;
}

int group_load(const struct group_config *config, struct group **out,
	       char *errmsg)
{
	struct group *g = group_create(config);
	int rc = load(g, errmsg);

	if (rc == 0)
		*out = g;
	else
		release(g);
	return rc;
}

void group_release(struct group *g)
{
	libraft_close(g);
	release(g);
}

/* Load a group whose log may be damaged in entries that the store has. */
static int load_or_salvage(const struct group_config *config,
			   struct group **out, char *errmsg)
{
	char damage[RING_ERRMSG_SIZE];
	int rc = group_load(config, out, errmsg);

	if (!wal_is_damage(rc))
		return rc;
	const int error = group_salvage(config, false);

	if (error == -ENOMEM || error == -ENOSPC || error == -EDQUOT) {
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%s/wal: cannot drop its damaged entries: %s",
			 config->dir, strerror(-error));
		return error;
	}
	if (error != 0)
		return rc;
	snprintf(damage, sizeof(damage), "%s", errmsg);
	rc = group_load(config, out, errmsg);
	if (rc == 0)
		group_say(*out, 4,
			  "%s; the store has those entries, so nothing is "
			  "lost; the old segments are now in " WAL_DAMAGED_DIR,
			  damage);
	return rc;
}

int group_open(const struct group_config *config, uint64_t now_ms,
	       int (*peek)(void *data, const void *bytes, size_t len),
	       struct group **out, char errmsg[RING_ERRMSG_SIZE])
{
	struct group *g;
	int rc = load_or_salvage(config, &g, errmsg);

	if (rc != 0)
		return rc;
	g->now_ms = now_ms;
	rc = peek_log(g, peek);
	if (rc != 0)
		goto err_server;
	configuration_correct_snapshot(g);
	start_workers(g);
	begin_alone(g);
	rc = raft_start(&g->raft);
	if (rc != 0) {
		snprintf(errmsg, RING_ERRMSG_SIZE, "consensus: %s",
			 raft_errmsg(&g->raft));
		rc = -EIO;
		goto err_workers;
	}
	wal_found_finish(&g->found);
	group_moved_open(g);
	*out = g;
	return 0;

err_workers:
	if (!end_workers(g))
		return rc;
err_server:
	group_release(g);
	return rc;
}

uint32_t group_generation(const struct group *g)
{
	return g->generation;
}

/* Release g; the workers have ended. */
static void end(struct group *g)
{
	group_install_finish(g);
	libraft_close(g);
	g->confirmed = false;
	while (g->proposals != NULL) {
		struct proposal *p = g->proposals;

		g->proposals = p->next;
		free(p);
	}
	release(g);
}

static void begin_closing(struct group *g)
{
	g->closing = true;
	libraft_stop(g);
	group_io_give_up_appends(g);
	group_io_give_up(g);
}

bool group_close(struct group *g)
{
	begin_closing(g);
	group_moved_keep(g);
	bool ended = end_workers(g);

	if (ended)
		end(g);
	return ended;
}

void group_abandon(struct group *g)
{
	begin_closing(g);
	disk_abandon(g->store_disk);
	disk_abandon(g->log_disk);
	end(g);
}
