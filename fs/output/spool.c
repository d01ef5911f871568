/* SPDX-License-Identifier: MIT */
#include "fs/output/spool.h"

#include <errno.h>
#include <stdlib.h>
#include <utlist.h>
#include <uv.h>

#include "fs/log/log.h"
#include "fs/output/store.h"
#include "gossip/base/util.h"

#define BACKLOG_BYTES (2u << 20)
#define COMMIT_MS     10    /* between commits, unless somebody waits */
#define STEP_MS	      50    /* between the steps of a sweep */
#define SWEEP_MS      2000  /* between sweeps */
#define NOTICE_MS     60000 /* between notices of dropped output */

/* What the thread does at a time, in this order. It is the thread's while
 * is_busy is set. */
struct task {
	uv_work_t work;
	struct output_store *store;
	struct buf appends;
	struct output_read *reads;
	/* A step of a sweep: remove ids, and list the next ones into it. */
	bool sweeps;
	uint64_t ids[OUTPUT_LIST_MAX], after;
	size_t n_ids;
	bool closes;
	/* Results. */
	int write_rc, read_rc;
	uint64_t n_dropped;
};

struct output_spool {
	uv_loop_t *loop;
	uint64_t limit_bytes;
	struct task task;
	bool is_busy;
	struct buf appends;
	struct output_read *reads;
	bool has_garbage; /* a key was removed since the last sweep began */
	uint64_t commit_ms, sweep_ms, notice_ms; /* not before these times */
	int write_rc;				 /* of the last write */
	void (*on_closed)(void *data);
	void *data;
};

/* ---- The thread ---- */

static void sweep(struct task *task)
{
	if (task->n_ids > 0)
		output_store_remove(task->store, task->ids, task->n_ids);
	output_store_list(task->store, task->after, task->ids, &task->n_ids);
	task->after = task->n_ids > 0 ? task->ids[task->n_ids - 1] : 0;
}

static struct bytes_in bytes_of(const struct buf *b)
{
	return bytes_in_of(b->base, b->len);
}

static void do_task(uv_work_t *work)
{
	struct task *task = (struct task *)(void *)work;

	if (task->appends.len > 0)
		task->write_rc = output_store_write(task->store,
						    bytes_of(&task->appends),
						    &task->n_dropped);
	for (struct output_read *r = task->reads; r != NULL; r = r->next) {
		int rc = output_store_read(task->store, bytes_of(&r->queries),
					   &r->answers);

		if (rc != 0)
			task->read_rc = rc;
	}
	if (task->sweeps)
		sweep(task);
	if (task->closes)
		output_store_destroy(task->store);
}

/* ---- The loop ---- */

static const char *reason_of(int rc)
{
	if (rc == -EUCLEAN)
		return OUTPUT_STORE_FILE " was damaged, and is removed";
	return rc == -ENOSPC ? "the disk is almost full" : strerror(-rc);
}

static void report(struct output_spool *s)
{
	struct task *task = &s->task;

	if (task->write_rc != s->write_rc && task->write_rc != 0)
		log_warning("output of commands is lost: %s",
			    reason_of(task->write_rc));
	else if (task->write_rc != s->write_rc)
		log_info("output of commands is stored again");
	s->write_rc = task->write_rc;
	if (task->n_dropped == 0 && task->read_rc == 0)
		return;
	if (boot_ms() >= s->notice_ms) {
		s->notice_ms = boot_ms() + NOTICE_MS;
		if (task->read_rc != 0)
			log_warning("output of commands cannot be read: %s",
				    reason_of(task->read_rc));
		else
			log_warning("the oldest output of commands is dropped "
				    "to make room; see --output-mib");
	}
	task->n_dropped = 0;
	task->read_rc = 0;
}

static void start_task(struct output_spool *s, bool sweeps);

static void on_task_done(uv_work_t *work, int status)
{
	struct output_spool *s = work->data;
	struct output_read *r, *next;

	(void)status;
	report(s);
	free(s->task.appends.base);
	LL_FOREACH_SAFE(s->task.reads, r, next)
	r->done(r);
	if (s->task.closes) {
		void (*cb)(void *data) = s->on_closed;
		void *data = s->data;

		free(s);
		cb(data);
		return;
	}
	s->is_busy = false;
	if (s->task.sweeps)
		s->sweep_ms =
			boot_ms() + (s->task.n_ids > 0 ? STEP_MS : SWEEP_MS);
	if (s->on_closed != NULL)
		start_task(s, false);
}

static void start_task(struct output_spool *s, bool sweeps)
{
	struct task *task = &s->task;

	task->closes = s->on_closed != NULL;
	task->sweeps = sweeps;
	task->appends = s->appends;
	task->reads = s->reads;
	s->appends = (struct buf){0};
	s->reads = NULL;
	s->is_busy = true;
	uv_queue_work(s->loop, &task->work, do_task, on_task_done);
}

struct output_spool *output_spool_create(struct uv_loop_s *loop,
					 const char *dir, uint64_t limit_bytes)
{
	struct output_spool *s = xcalloc(1, sizeof(*s));

	s->loop = loop;
	s->limit_bytes = limit_bytes;
	s->task.work.data = s;
	s->task.store = output_store_create(dir, limit_bytes);
	s->has_garbage = true; /* keys may have gone while the node was down */
	return s;
}

void output_spool_close(struct output_spool *s, void (*cb)(void *data),
			void *data)
{
	s->on_closed = cb;
	s->data = data;
	if (!s->is_busy)
		start_task(s, false);
}

uint64_t output_spool_limit(const struct output_spool *s)
{
	return s->limit_bytes;
}

bool output_spool_has_room(const struct output_spool *s)
{
	return s->appends.len < BACKLOG_BYTES;
}

void output_spool_append(struct output_spool *s, const struct output_append *a)
{
	output_put_append(&s->appends, a);
}

void output_spool_read(struct output_spool *s, struct output_read *r)
{
	LL_APPEND(s->reads, r);
}

void output_spool_on_removed(struct output_spool *s)
{
	s->has_garbage = true;
}

/* Of the ids that the last step has listed, leave those to be removed. */
static void prepare_step(struct output_spool *s, const struct ring *ring)
{
	struct task *task = &s->task;
	size_t n = 0;

	if (task->n_ids == 0)
		s->has_garbage = false; /* a sweep begins */
	for (size_t i = 0; i < task->n_ids; i++)
		if (ring_find_id(ring, task->ids[i]) == NULL)
			task->ids[n++] = task->ids[i];
	task->n_ids = n;
}

uint64_t output_spool_run(struct output_spool *s, const struct ring *ring,
			  uint64_t now_ms)
{
	uint64_t sweep_ms = UINT64_MAX, commit_ms = UINT64_MAX;

	if (s->is_busy)
		return UINT64_MAX;
	/* Without a lease, this node may not have learnt of its keys yet. */
	if ((s->has_garbage || s->task.n_ids > 0) && ring_is_shown(ring))
		sweep_ms = s->sweep_ms;
	if (s->reads != NULL || s->appends.len >= BACKLOG_BYTES / 4)
		commit_ms = 0;
	else if (s->appends.len > 0)
		commit_ms = s->commit_ms;
	if (now_ms < least(sweep_ms, commit_ms))
		return least(sweep_ms, commit_ms);
	if (now_ms >= sweep_ms)
		prepare_step(s, ring);
	if (s->appends.len > 0)
		s->commit_ms = now_ms + COMMIT_MS;
	start_task(s, now_ms >= sweep_ms);
	return UINT64_MAX;
}
