/* SPDX-License-Identifier: MIT */
#include "ring/disk/disk.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/resource.h>

#include "gossip/base/load.h"
#include "gossip/base/mem.h"
#include "gossip/base/thread.h"

#define YIELD_MS 4 /* the longest sleep of disk_yield() */

struct queue {
	struct disk_job *head, **tail;
};

struct disk {
	struct disk_config config;
	pthread_t thread;
	int dropped_nice;     /* the worker's, before disk_yield(); 0: none */
	pthread_mutex_t lock; /* guards what follows */
	pthread_cond_t posted;
	struct queue todo, finished;
	bool left_behind;
	atomic_bool closing;
};

static void queue_init(struct queue *q)
{
	q->head = NULL;
	q->tail = &q->head;
}

/* Move all of from to the end of to. */
static void queue_append(struct queue *to, struct queue *from)
{
	if (from->head == NULL)
		return;
	*to->tail = from->head;
	to->tail = from->tail;
	queue_init(from);
}

/* Wait for jobs. False: closing, and none is left. */
static bool next_batch(struct disk *d, struct queue *batch)
{
	queue_init(batch);
	pthread_mutex_lock(&d->lock);
	while (d->todo.head == NULL && !d->closing)
		pthread_cond_wait(&d->posted, &d->lock);
	queue_append(batch, &d->todo);
	pthread_mutex_unlock(&d->lock);
	return batch->head != NULL;
}

/* On Linux, each thread has its own nice value. */
static void drop_priority(struct disk *d)
{
	int nice = getpriority(PRIO_PROCESS, 0);

	if (nice < 0 && setpriority(PRIO_PROCESS, 0, 0) == 0)
		d->dropped_nice = nice;
}

/* Without the privilege for this, the worker continues at normal priority. */
static void restore_priority(struct disk *d)
{
	if (d->dropped_nice != 0)
		setpriority(PRIO_PROCESS, 0, d->dropped_nice);
	d->dropped_nice = 0;
}

void disk_yield(struct disk *d)
{
	if (d->config.inline_jobs || d->closing) {
		restore_priority(d);
		return;
	}
	drop_priority(d);
	for (int ms = 0; ms < YIELD_MS && load_count_waiting() > 0; ms++)
		poll(NULL, 0, 1);
}

static void do_batch(struct disk *d, struct queue *batch)
{
	struct disk_job *job;

	for (job = batch->head; job != NULL; job = job->next) {
		job->rc = job->work(job);
		restore_priority(d);
	}
	if (d->config.flush == NULL)
		return;
	int rc = d->config.flush(d->config.flush_data);

	for (job = batch->head; job != NULL; job = job->next)
		if (job->rc == 0)
			job->rc = rc;
}

static void finish_batch(struct disk *d, struct queue *batch)
{
	pthread_mutex_lock(&d->lock);
	queue_append(&d->finished, batch);
	/* Checked under the lock, so that wake() is never called after
	 * disk_destroy() has left the worker behind. */
	if (!d->left_behind)
		d->config.wake(d->config.wake_data);
	pthread_mutex_unlock(&d->lock);
}

static void *worker(void *arg)
{
	struct disk *d = arg;
	struct queue batch;
	sigset_t all;

	sigfillset(&all); /* so that the loop can hold signals back */
	pthread_sigmask(SIG_SETMASK, &all, NULL);
	while (next_batch(d, &batch)) {
		do_batch(d, &batch);
		finish_batch(d, &batch);
	}
	return NULL;
}

bool disk_step(struct disk *d)
{
	struct queue batch;

	assert(d->config.inline_jobs);
	queue_init(&batch);
	queue_append(&batch, &d->todo);
	if (batch.head == NULL)
		return false;
	do_batch(d, &batch);
	finish_batch(d, &batch);
	return true;
}

struct disk *disk_create(const struct disk_config *config)
{
	struct disk *d = xcalloc(1, sizeof(*d));

	d->config = *config;
	pthread_mutex_init(&d->lock, NULL);
	pthread_cond_init(&d->posted, NULL);
	queue_init(&d->todo);
	queue_init(&d->finished);
	if (config->inline_jobs)
		return d;
	if (pthread_create(&d->thread, NULL, worker, d) != 0)
		mem_check(NULL); /* no thread is treated as no memory */
	pthread_setname_np(d->thread, config->name);
	return d;
}

void disk_post(struct disk *d, struct disk_job *job)
{
	assert(!d->closing);
	job->next = NULL;
	pthread_mutex_lock(&d->lock);
	*d->todo.tail = job;
	d->todo.tail = &job->next;
	pthread_mutex_unlock(&d->lock);
	/* Under the lock, the worker would wake only to wait for that. */
	pthread_cond_signal(&d->posted);
}

void disk_take(struct disk *d)
{
	struct queue finished;

	queue_init(&finished);
	pthread_mutex_lock(&d->lock);
	queue_append(&finished, &d->finished);
	pthread_mutex_unlock(&d->lock);
	while (finished.head != NULL) {
		struct disk_job *job = finished.head;

		finished.head = job->next; /* done() may free the job */
		job->done(job);
	}
}

bool disk_is_closing(const struct disk *d)
{
	return d->closing;
}

static void release(struct disk *d)
{
	pthread_cond_destroy(&d->posted);
	pthread_mutex_destroy(&d->lock);
	free(d);
}

void disk_abandon(struct disk *d)
{
	assert(d->config.inline_jobs);
	d->closing = true;
	queue_append(&d->finished, &d->todo);
	for (struct disk_job *job = d->finished.head; job; job = job->next)
		job->rc = -ECANCELED;
	disk_take(d);
	release(d);
}

/* Join the worker's thread. False: the worker is stuck, and was left behind. */
static bool end_worker(struct disk *d, uint64_t until_ms)
{
	if (d->config.inline_jobs)
		return true;
	if (thread_join_until(d->thread, until_ms))
		return true;
	pthread_mutex_lock(&d->lock);
	d->left_behind = true;
	pthread_mutex_unlock(&d->lock);
	pthread_detach(d->thread);
	return false;
}

bool disk_destroy(struct disk *d, uint64_t until_ms)
{
	pthread_mutex_lock(&d->lock);
	d->closing = true;
	pthread_cond_signal(&d->posted);
	pthread_mutex_unlock(&d->lock);
	if (d->config.inline_jobs)
		disk_step(d);
	if (!end_worker(d, until_ms))
		return false;
	disk_take(d);
	release(d);
	return true;
}
