/* SPDX-License-Identifier: MIT */
/* Receiving the content of a snapshot, and putting it in the store's place
 * (rule 17).
 *
 *   InstallSnapshot, chunks: the store's worker writes them, in order, to a
 *        store beside ours; they are acknowledged when they are written
 *   the census: shows that everything is there and undamaged; flushed, and the
 *        machine is loaded
 *   the library follows a leader, and is not taking a snapshot itself (libraft 11): it
 *        gets the InstallSnapshot, as if from that leader, whoever has sent the
 *        content: what is committed is in every leader's log
 *   the library wants the snapshot stored:
 *        1  store's worker: the stores change places
 *        2  log's worker: the log begins anew behind the snapshot
 *        3  the library restores: the new machine takes the old one's place
 *
 * A crash between 1 and 2 leaves a store that says it came from another node,
 * and a log that does not begin behind it: the next start does step 2. A crash
 * before 1 leaves only a folder, which is removed.
 *
 * Ways to fail:
 *   a chunk out of order, or twice:  the state so far is acknowledged
 *   a chunk of an unknown copy:      lost; the sender begins again
 *   it cannot be written, or is damaged: thrown away; lost
 *   the sender is silent for long:   thrown away, unless all has arrived
 *   the log has overtaken it:        thrown away; done
 *   step 1 or 2 fails:               the group fails */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "ring/log/group_impl.h"

#define GIVE_UP_MS	 15000
#define SILENT_SENDER_MS 2000
#define PART_JOBS_MAX	 16

struct arrival {
	struct group *g;
	uint64_t number;
	uint64_t server; /* the sender */
	struct gossip_id node;
	struct raft_install_snapshot head; /* conf is ours; data is unused */
	uint32_t next;			   /* the seq that is expected */
	uint32_t written;		   /* all chunks below are written */
	unsigned n_jobs;
	bool is_whole; /* the last chunk has arrived */
	bool sealed, broken, ended;
	bool offered; /* the library has it, or does not want it */
	uint64_t heard_ms;
};

struct part_job {
	struct disk_job job;
	struct arrival *a;
	enum wire_part part;
	struct store_batch batch;
	struct store_census census;
};

struct install_job {
	struct disk_job job;
	struct group *g;
	struct raft_io_snapshot_put *req;
	uint64_t index;
	struct buf snapshot;	 /* the new store's */
	struct machine *machine; /* the same */
};

static void acknowledge(struct group *g, const struct gossip_id *to,
			uint64_t server, const struct wire_ack *ack)
{
	struct wire_message m = {.from = group_server_id(g),
				 .to = server,
				 .kind = WIRE_ACK,
				 .ack = *ack};

	group_net_post(g, to, false, &m);
}

static void answer(const struct arrival *a, enum wire_state state)
{
	struct wire_ack ack = {
		.copy = a->number, .next = a->written, .state = state};

	acknowledge(a->g, &a->node, a->server, &ack);
}

/* ---- The end of an arrival ---- */

struct discard_job {
	struct disk_job job;
	struct group *g;
};

void group_install_discard(struct group *g)
{
	if (g->copy != NULL)
		store_copy_discard(g->copy);
	g->config.drop(g->copy_machine);
	g->copy = NULL;
	g->copy_machine = NULL;
}

static int discard_work(struct disk_job *job)
{
	group_install_discard(((struct discard_job *)job)->g);
	return 0;
}

static void discard_done(struct disk_job *job)
{
	free(job);
}

static void post_discard(struct group *g)
{
	struct discard_job *d = xcalloc(1, sizeof(*d));

	d->job.work = discard_work;
	d->job.done = discard_done;
	d->g = g;
	disk_post(g->store_disk, &d->job);
}

/* Release a when its last job is done. */
static void release(struct arrival *a)
{
	if (!a->ended || a->n_jobs > 0)
		return;
	a->g->n_ending--;
	if (!a->g->closing) /* else the worker has done that as its last job */
		post_discard(a->g);
	raft_configuration_close(&a->head.conf);
	free(a);
}

static void end(struct arrival *a)
{
	assert(a->g->arrival == a);
	a->g->arrival = NULL;
	a->ended = true;
	a->g->n_ending++;
	release(a);
}

static void give_up(struct arrival *a, enum wire_state state)
{
	answer(a, state);
	end(a);
}

/* ---- Writing ---- */

/* The last part is written: check the copy, flush it, and load its machine.
 * -EPROTONOSUPPORT: that is not understood, and will not be next time. */
static int complete(struct group *g, const struct store_census *census)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct buf snapshot;
	int rc = store_copy_seal(g->copy, census);

	if (rc != 0)
		return rc;
	rc = group_load_machine(g, g->copy, &g->copy_machine, &snapshot,
				errmsg);
	free(snapshot.base);
	return rc == -EBADMSG ? -EPROTONOSUPPORT : rc;
}

/* The first part creates the store. */
static int write_part(struct part_job *p)
{
	struct group *g = p->a->g;
	int rc = 0;

	if (g->copy == NULL)
		rc = store_copy_open(g->dir, &g->copy);
	if (rc == 0)
		rc = store_write(g->copy, &p->batch);
	if (rc == 0 && p->part == WIRE_END)
		rc = complete(g, &p->census);
	return rc;
}

static int part_work(struct disk_job *job)
{
	struct part_job *p = (struct part_job *)job;
	int rc = p->a->broken ? -ECANCELED : write_part(p);

	if (rc != 0)
		p->a->broken = true;
	return rc;
}

static void part_done(struct disk_job *job)
{
	struct part_job *p = (struct part_job *)job;
	struct arrival *a = p->a;
	int rc = job->rc;

	a->n_jobs--;
	a->written += rc == 0;
	/* A snapshot that does not fit on the disk is sent again and again. */
	a->g->n_snapshot_steps += rc == 0 && !a->g->copy_full;
	a->sealed = rc == 0 && p->part == WIRE_END;
	if (a->sealed || rc == -ENOSPC)
		a->g->copy_full = !a->sealed;
	store_batch_finish(&p->batch);
	free(p);
	if (a->ended) {
		release(a);
	} else if (a->g->closing) {
		end(a);
	} else if (rc != 0) {
		if (rc == -EPROTONOSUPPORT)
			group_fail(
				a->g,
				"cannot decode the snapshot that another node "
				"sent; a newer ringfs may have written it");
		else if (rc != -ECANCELED)
			group_say(a->g, 4, "a snapshot cannot be received: %s",
				  strerror(-rc));
		give_up(a, WIRE_LOST);
	} else {
		answer(a, WIRE_RECEIVING);
	}
}

static bool get_records(struct part_job *p, struct bytes_in *r)
{
	struct bytes_in all;

	p->batch.n_records = bytes_u32(r);
	all = *r;
	for (size_t i = 0; i < p->batch.n_records && !r->bad; i++) {
		bytes_u64(r);
		uint32_t len = bytes_u32(r);

		if (len == 0 || bytes_take(r, len) == NULL)
			r->bad = true;
	}
	if (r->bad || bytes_left(r) != 0)
		return false;
	buf_put(&p->batch.records, all.at, bytes_left(&all));
	return true;
}

static bool get_end(struct part_job *p, struct bytes_in *r)
{
	const struct raft_install_snapshot *h = &p->a->head;
	struct raft_snapshot s = {.index = h->last_index,
				  .term = h->last_term,
				  .configuration = h->conf,
				  .configuration_index = h->conf_index};

	p->census.n = bytes_u64(r);
	p->census.sum = bytes_u64(r);
	buf_put(&p->batch.meta, r->at, bytes_left(r));
	group_io_put_snapshot(&p->batch.snapshot, &s, true);
	return !r->bad;
}

static bool post_part(struct arrival *a, const struct wire_chunk *c)
{
	struct part_job *p = xcalloc(1, sizeof(*p));
	struct bytes_in r = bytes_in_of(c->bytes, c->len);

	p->job.work = part_work;
	p->job.done = part_done;
	p->a = a;
	p->part = c->part;
	if (!(c->part == WIRE_END ? get_end(p, &r) : get_records(p, &r))) {
		store_batch_finish(&p->batch);
		free(p);
		return false;
	}
	a->n_jobs++;
	a->is_whole |= c->part == WIRE_END;
	disk_post(a->g->store_disk, &p->job);
	return true;
}

/* ---- Receiving ---- */

/* May a new copy begin now? There is only one at a time. A sender that begins
 * again has given up its copy before. A copy that is being loaded needs no
 * sender, and takes as long as the next one would. */
static bool may_begin(struct group *g, const struct peer *p)
{
	struct arrival *a = g->arrival;

	if (libraft_is_installing(g) ||
	    (a != NULL && a->is_whole && !a->sealed))
		return false;
	if (a != NULL && a->server != p->server && !a->offered &&
	    g->now_ms - a->heard_ms < SILENT_SENDER_MS)
		return false;
	if (a != NULL)
		end(a);
	return g->n_ending == 0; /* earlier ones use the same folder */
}

static void begin(struct group *g, const struct peer *p, uint64_t number,
		  struct raft_install_snapshot *head)
{
	struct arrival *a = xcalloc(1, sizeof(*a));

	a->g = g;
	a->number = number;
	a->server = p->server;
	a->node = p->node;
	a->head = *head;
	a->next = a->written = 1;
	a->heard_ms = g->now_ms;
	g->arrival = a;
	answer(a, WIRE_RECEIVING);
}

void group_install_begin(struct group *g, const struct peer *p,
			 struct wire_message *m)
{
	struct raft_install_snapshot *head = &m->raft.install_snapshot;
	struct arrival *a = g->arrival;
	struct wire_ack ack = {.state = WIRE_DONE};

	memcpy(&ack.copy, head->data.base, sizeof(ack.copy));
	if (head->term < raft_current_term(&g->raft)) {
		; /* the sender no longer leads, and will notice that */
	} else if (a != NULL && a->number == ack.copy) {
		a->heard_ms = g->now_ms;
		answer(a, WIRE_RECEIVING);
	} else if (head->last_index <= raft_last_applied(&g->raft)) {
		acknowledge(g, &p->node, p->server, &ack);
	} else if (may_begin(g, p)) {
		begin(g, p, ack.copy, head);
		raft_free(head->data.base);
		return;
	}
	group_wire_finish(m);
}

void group_install_chunk(struct group *g, const struct peer *p,
			 const struct wire_chunk *c)
{
	struct arrival *a = g->arrival;
	struct wire_ack ack = {.copy = c->copy, .state = WIRE_LOST};

	if (a == NULL || a->number != c->copy) {
		if (!libraft_is_installing(g))
			acknowledge(g, &p->node, p->server, &ack);
		return;
	}
	a->heard_ms = g->now_ms;
	if (c->seq != a->next || a->n_jobs >= PART_JOBS_MAX || a->sealed) {
		answer(a, a->offered ? WIRE_DONE : WIRE_RECEIVING);
		return;
	}
	a->next++;
	if (!post_part(a, c))
		give_up(a, WIRE_LOST);
}

/* ---- Installing ---- */

/* Get the leader that the library follows, if it can take a snapshot just now;
 * else NULL. */
static const char *leader_for(struct group *g, raft_id *id)
{
	const char *address = NULL;

	if (g->failed || !libraft_can_install(g))
		return NULL;
	*id = 0;
	raft_leader(&g->raft, id, &address);
	return *id != 0 ? address : NULL;
}

static void offer(struct arrival *a, raft_id leader, const char *address)
{
	struct group *g = a->g;
	struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT,
				 .server_id = leader,
				 .server_address = address};
	struct raft_install_snapshot *i = &m.install_snapshot;

	*i = a->head;
	i->term = raft_current_term(&g->raft);
	i->data = (struct raft_buffer){.base = mem_check(raft_calloc(1, 8)),
				       .len = 8};
	raft_configuration_init(&a->head.conf); /* the library owns it now */
	a->offered = true;
	g->recv_cb(&g->io, &m);
}

void group_install_try(struct group *g)
{
	struct arrival *a = g->arrival;
	char copy[33];
	raft_id id;

	if (a == NULL || !a->sealed)
		return;
	if (a->head.last_index <= raft_last_applied(&g->raft)) {
		give_up(a, WIRE_DONE);
		return;
	}
	const char *address = leader_for(g, &id);

	if (address == NULL)
		return;
	snprintf(copy, sizeof(copy), "%s", address);
	offer(a, id, copy);
	if (g->arrival == a) /* the library has all entries already */
		give_up(a, WIRE_DONE);
}

static int swap_once(void *group)
{
	struct group *g = group;
	struct store *copy = g->copy;

	g->copy = NULL;
	pthread_mutex_lock(&g->store_files_lock);
	int rc = store_swap(g->store, g->dir, copy);

	g->store_files = store_files(g->dir);
	pthread_mutex_unlock(&g->store_files_lock);
	return rc;
}

static int swap_work(struct disk_job *job)
{
	struct install_job *i = (struct install_job *)job;
	struct group *g = i->g;

	i->machine = g->copy_machine;
	g->copy_machine = NULL;
	return group_io_retry_full(g, g->store_disk, swap_once, g);
}

static int restart_once(void *job)
{
	struct install_job *i = (struct install_job *)job;

	return wal_restart(i->g->wal, i->index + 1);
}

static int restart_work(struct disk_job *job)
{
	return group_io_with_room(((struct install_job *)job)->g, restart_once,
				  job);
}

/* The library learns of a failure when the group closes. */
static void install_failed(struct install_job *i)
{
	struct group *g = i->g;

	if (!g->closing) {
		group_fail(g, "a snapshot cannot be installed: %s",
			   strerror(-i->job.rc));
		g->install_waiting = i;
		return;
	}
	i->req->cb(i->req, RAFT_CANCELED);
	g->config.drop(i->machine);
	free(i->snapshot.base);
	free(i);
}

static void restart_done(struct disk_job *job)
{
	struct install_job *i = (struct install_job *)job;
	struct group *g = i->g;

	if (job->rc != 0 || g->closing || g->failed) {
		install_failed(i);
		return;
	}
	free(g->meta.snapshot.base);
	g->meta.snapshot = i->snapshot;
	g->received = i->machine;
	group_say(g, 5, "received the state as of entry %llu from another node",
		  (unsigned long long)i->index);
	i->req->cb(i->req, 0);
	free(i);
}

static void swap_done(struct disk_job *job)
{
	struct install_job *i = (struct install_job *)job;

	if (job->rc != 0 || i->g->closing || i->g->failed) {
		install_failed(i);
		return;
	}
	i->job.work = restart_work;
	i->job.done = restart_done;
	disk_post(i->g->log_disk, &i->job);
}

void group_install_put(struct group *g, struct raft_io_snapshot_put *req,
		       const struct raft_snapshot *snapshot)
{
	struct install_job *i = xcalloc(1, sizeof(*i));
	struct arrival *a = g->arrival;

	assert(a != NULL && a->sealed && a->n_jobs == 0);
	assert(a->head.last_index == snapshot->index);
	i->g = g;
	i->req = req;
	i->index = snapshot->index;
	tail_restart(&g->tail, i->index + 1, snapshot->term);
	group_io_put_snapshot(&i->snapshot, snapshot, true);
	i->job.work = swap_work;
	i->job.done = swap_done;
	disk_post(g->store_disk, &i->job);
	give_up(a, WIRE_DONE); /* discards nothing: the swap takes the copy */
}

void group_install_tick(struct group *g)
{
	struct arrival *a = g->arrival;

	if (a != NULL && g->now_ms - a->heard_ms > GIVE_UP_MS && !a->is_whole)
		end(a);
	group_install_try(g);
}

void group_install_finish(struct group *g)
{
	if (g->install_waiting != NULL) {
		struct install_job *i = g->install_waiting;

		g->install_waiting = NULL;
		install_failed(i);
	}
	if (g->arrival != NULL)
		end(g->arrival);
}
