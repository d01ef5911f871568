/* SPDX-License-Identifier: MIT */
#include "fs/ended/ended.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <utlist.h>
#include <uv.h>

#include "fs/ended/recorder.h"
#include "fs/ended/scan.h"
#include "fs/log/log.h"
#include "gossip/base/duration.h"
#include "gossip/base/util.h"

/* The longest time for which an end stays in memory. After a crash, the log supplies it
 * again, unless a snapshot has passed it. A shorter time fills the files with headers. */
#define WRITE_MS 500
/* How long the request of another member waits for this node to apply the entries that it
 * is about. A follower learns of a commit later than the leader. */
#define CATCH_UP_MS 1000

struct ended_lookup {
	struct ended *ended;
	void (*on_page)(void *data, struct bytes_in page); /* NULL: cancelled */
	void *data;
	struct buf request;
	uint64_t start_by_ms; /* 0: it has started */
	struct ended_scan scan;
	struct ended_lookup *prev, *next;
};

/* One round of work. The thread owns it, and the scan of its lookup, while
 * is_busy is set. */
struct task {
	uv_work_t work;
	struct ended_files files;
	bool expires;
	struct buf blocks;
	struct ended_lookup *lookup; /* or NULL */
	/* Results. */
	int write_rc; /* of the last write */
	bool has_page;
};

struct ended {
	struct task task;
	uv_loop_t *loop;
	bool is_busy;
	struct recorder recorder;
	struct ended_lookup *lookups;
	uint64_t write_ms;  /* when to seal the open block; 0: not set */
	uint64_t expire_ms; /* when to check the age of the files */
	int logged_rc;
	void (*on_closed)(void *data); /* set once it is closing */
	void *data;
};

/* ---- The thread ---- */

static void do_task(uv_work_t *work)
{
	struct task *task = &((struct ended *)work->data)->task;
	struct ended_lookup *l = task->lookup;

	if (task->expires)
		ended_files_expire(&task->files, wall_us());
	if (task->blocks.len > 0)
		task->write_rc =
			ended_files_append(&task->files, &task->blocks);
	task->has_page = l != NULL && ended_scan_step(&l->scan, &task->files);
}

/* ---- The loop ---- */

static void destroy_lookup(struct ended_lookup *l)
{
	DL_DELETE(l->ended->lookups, l);
	ended_scan_finish(&l->scan);
	free(l->request.base);
	free(l);
}

static void log_write_result(struct ended *e)
{
	int rc = e->task.write_rc;

	if (rc != e->logged_rc && rc != 0)
		log_warning("ended keys are not recorded: %s",
			    rc == -ENOSPC ? "the disk is almost full"
					  : strerror(-rc));
	else if (rc != e->logged_rc)
		log_info("ended keys are recorded again");
	e->logged_rc = rc;
}

static void end_turn(struct ended *e, struct ended_lookup *l)
{
	if (l->on_page == NULL) {
		destroy_lookup(l);
	} else if (e->task.has_page && e->on_closed == NULL) {
		l->on_page(l->data,
			   bytes_in_of(l->scan.page.base, l->scan.page.len));
		destroy_lookup(l);
	}
}

static void continue_closing(struct ended *e);

static void on_task_done(uv_work_t *work, int status)
{
	struct ended *e = work->data;
	struct ended_lookup *l = e->task.lookup;

	(void)status; /* a task is never cancelled */
	e->is_busy = false;
	free(e->task.blocks.base);
	e->task.blocks = (struct buf){0};
	e->task.lookup = NULL;
	e->task.expires = false;
	log_write_result(e);
	if (l != NULL)
		end_turn(e, l);
	if (e->on_closed != NULL)
		continue_closing(e);
}

static void start_task(struct ended *e)
{
	assert(!e->is_busy);
	e->task.blocks = e->recorder.blocks;
	e->recorder.blocks = (struct buf){0};
	e->is_busy = true;
	e->task.work.data = e;
	uv_queue_work(e->loop, &e->task.work, do_task, on_task_done);
}

static void continue_closing(struct ended *e)
{
	recorder_seal(&e->recorder);
	if (e->recorder.blocks.len > 0)
		start_task(e);
	else
		e->on_closed(e->data);
}

static uint64_t next_index(const struct recorder *r)
{
	return r->mark.at.index + r->mark.is_settled;
}

static void start_lookup(struct recorder *r, struct ended_lookup *l)
{
	l->start_by_ms = 0;
	if (bytes_left(&l->scan.request.cursor) > 0)
		return;
	recorder_seal(r);
	/* During a replay, nothing shows yet that the record belongs to this log. */
	l->scan.goal = r->is_replaying
			       ? (struct ended_progress){.serial = UINT64_MAX}
			       : (struct ended_progress){
					 .serial = r->serial,
					 .lineage = r->mark.lineage,
					 .next_index = r->mark.at.index + 1};
}

static bool must_catch_up(const struct ended *e, const struct ended_lookup *l,
			  uint64_t now_ms)
{
	const struct ended_gap_range *gap = &l->scan.request.gap;

	return now_ms < l->start_by_ms && gap->lineage != 0 &&
	       gap->last >= next_index(&e->recorder);
}

/* Lookups take turns, one step at a time. */
static struct ended_lookup *choose_lookup(struct ended *e, uint64_t now_ms)
{
	struct ended_lookup *l = e->lookups;

	while (l != NULL && must_catch_up(e, l, now_ms))
		l = l->next;
	if (l == NULL)
		return NULL;
	DL_DELETE(e->lookups, l);
	DL_APPEND(e->lookups, l);
	if (l->start_by_ms != 0)
		start_lookup(&e->recorder, l);
	return l;
}

uint64_t ended_run(struct ended *e, uint64_t now_ms)
{
	if (e->is_busy) /* its end wakes the loop */
		return UINT64_MAX;
	if (e->write_ms != 0 && now_ms >= e->write_ms)
		recorder_seal(&e->recorder);
	e->task.lookup = choose_lookup(e, now_ms);
	if (!e->recorder.is_dirty)
		e->write_ms = 0;
	else if (e->write_ms == 0)
		e->write_ms = now_ms + WRITE_MS;
	e->task.expires = now_ms >= e->expire_ms;
	if (e->task.expires)
		e->expire_ms = now_ms + HOUR_MS;
	if (e->task.expires || e->task.lookup != NULL ||
	    e->recorder.blocks.len > 0)
		start_task(e);
	uint64_t due_ms = e->write_ms != 0 ? e->write_ms : e->expire_ms;

	/* If none has its turn, all lookups wait for the log, the oldest first. */
	return e->task.lookup == NULL && e->lookups != NULL
		       ? least(due_ms, e->lookups->start_by_ms)
		       : due_ms;
}

struct ended_lookup *
ended_lookup_begin(struct ended *e, const struct buf *request,
		   void (*on_page)(void *data, struct bytes_in page),
		   void *data)
{
	struct ended_lookup *l = xcalloc(1, sizeof(*l));

	*l = (struct ended_lookup){.ended = e,
				   .on_page = on_page,
				   .data = data,
				   .start_by_ms = boot_ms() + CATCH_UP_MS};
	DL_APPEND(e->lookups, l);
	buf_put(&l->request, request->base, request->len);
	if (ended_get_request(bytes_in_of(l->request.base, l->request.len),
			      &l->scan.request))
		return l;
	destroy_lookup(l);
	return NULL;
}

void ended_lookup_cancel(struct ended_lookup *l)
{
	if (l != NULL && l == l->ended->task.lookup)
		l->on_page = NULL;
	else if (l != NULL)
		destroy_lookup(l);
}

/* ---- Opening and closing ---- */

static void forward_step(void *recorder, enum ring_step step,
			 struct ring_position at)
{
	recorder_on_step(recorder, step, at);
}

static void forward_end(void *recorder, const struct ring_end *end)
{
	recorder_on_end(recorder, end);
}

struct ring_end_listener ended_listener(struct ended *e)
{
	return (struct ring_end_listener){forward_step, forward_end,
					  &e->recorder};
}

void ended_on_status(struct ended *e, const struct ring *ring)
{
	struct ring_status status;

	ring_status(ring, &status);
	recorder_set_lineage(&e->recorder, status.lineage);
}

struct ended *ended_open(struct uv_loop_s *loop, const char *dir)
{
	struct ended *e = xcalloc(1, sizeof(*e));
	/* The files may have blocks that cannot be read now, so do not start at 1. */
	struct ended_block last = {.serial = wall_us()};

	e->loop = loop;
	ended_files_init(&e->task.files, dir);
	ended_files_last(&e->task.files, &last);
	recorder_init(&e->recorder, &last);
	return e;
}

void ended_close(struct ended *e, void (*cb)(void *data), void *data)
{
	e->on_closed = cb;
	e->data = data;
	if (!e->is_busy)
		continue_closing(e);
}

void ended_destroy(struct ended *e)
{
	if (e == NULL)
		return;
	assert(!e->is_busy);
	recorder_finish(&e->recorder);
	ended_files_finish(&e->task.files);
	free(e);
}
