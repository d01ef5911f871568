/* SPDX-License-Identifier: MIT */
#include "fs/ended/ended.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <utlist.h>
#include <uv.h>

#include "fs/ended/files.h"
#include "fs/ended/recorder.h"
#include "fs/log/log.h"
#include "gossip/base/duration.h"
#include "gossip/base/mem.h"

/* The longest time for which an end stays in memory. After a crash, the log supplies it
 * again, unless a snapshot has passed it. A shorter time fills the files with headers. */
#define WRITE_MS   500
#define PAGE_BYTES (128u << 10)

struct ended_lookup {
	struct ended *ended;
	struct ended_reader reader;
	enum {
		LOOKUP_NEW,
		LOOKUP_BEGUN,
		LOOKUP_DONE
	} phase;
	bool is_abandoned; /* it was ended while the thread had it */
	struct ended_search search;
	struct ended_place at, end;
	uint64_t serial; /* that the block before `end` must have */
	struct ended_lookup *prev, *next;
};

/* One round of work. The thread owns it, and the search and places of its lookup, while
 * is_busy is set. */
struct task {
	uv_work_t work;
	struct ended_files files;
	bool expires;
	struct buf blocks;
	struct ended_lookup *lookup; /* or NULL */
	/* Results. */
	int write_rc; /* of the last write */
	struct text page;
	bool is_last_page;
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

static bool search_block(void *data, const struct ended_block *b)
{
	struct task *task = data;

	ended_search_block(&task->lookup->search, b, &task->page);
	return task->page.len < PAGE_BYTES;
}

static void do_task(uv_work_t *work)
{
	struct task *task = &((struct ended *)work->data)->task;
	struct ended_lookup *l = task->lookup;

	if (task->expires)
		ended_files_expire(&task->files, wall_us());
	if (task->blocks.len > 0)
		task->write_rc =
			ended_files_append(&task->files, &task->blocks);
	if (l == NULL)
		return;
	if (l->phase == LOOKUP_NEW)
		l->end = ended_files_end(&task->files);
	task->is_last_page = ended_files_read(&task->files, &l->at, l->end,
					      search_block, task);
	if (task->is_last_page)
		ended_search_end(&l->search, l->serial, &task->page);
}

/* ---- The loop ---- */

static void destroy_lookup(struct ended_lookup *l)
{
	DL_DELETE(l->ended->lookups, l);
	ended_search_finish(&l->search);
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

static void deliver_page(struct ended *e, struct ended_lookup *l)
{
	l->phase = e->task.is_last_page ? LOOKUP_DONE : LOOKUP_BEGUN;
	if (l->is_abandoned)
		destroy_lookup(l);
	else if (e->on_closed == NULL)
		l->reader.on_page(l->reader.data, &e->task.page,
				  e->task.is_last_page);
	text_finish(&e->task.page);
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
		deliver_page(e, l);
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

/* Lookups take turns, one page at a time. */
static struct ended_lookup *choose_lookup(struct ended *e)
{
	struct ended_lookup *l = e->lookups;

	while (l != NULL && (l->phase == LOOKUP_DONE ||
			     !l->reader.wants_page(l->reader.data)))
		l = l->next;
	if (l == NULL)
		return NULL;
	DL_DELETE(e->lookups, l);
	DL_APPEND(e->lookups, l);
	if (l->phase == LOOKUP_NEW) {
		recorder_seal(&e->recorder);
		/* During a replay, nothing shows yet that the record belongs to this log. */
		l->serial = e->recorder.is_replaying ? UINT64_MAX
						     : e->recorder.serial;
	}
	return l;
}

uint64_t ended_run(struct ended *e, uint64_t now_ms)
{
	if (e->is_busy) /* its end wakes the loop */
		return UINT64_MAX;
	if (e->write_ms != 0 && now_ms >= e->write_ms)
		recorder_seal(&e->recorder);
	e->task.lookup = choose_lookup(e);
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
	return e->write_ms != 0 ? e->write_ms : e->expire_ms;
}

struct ended_lookup *ended_lookup_begin(struct ended *e,
					const struct ended_search *search,
					struct ended_reader reader)
{
	struct ended_lookup *l = xcalloc(1, sizeof(*l));

	*l = (struct ended_lookup){
		.ended = e, .reader = reader, .search = *search};
	DL_APPEND(e->lookups, l);
	return l;
}

void ended_lookup_end(struct ended_lookup *l)
{
	if (l != NULL && l == l->ended->task.lookup)
		l->is_abandoned = true;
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
