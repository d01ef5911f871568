/* SPDX-License-Identifier: MIT */
#include "fs/callers/inspector.h"

#include <errno.h>
#include <fcntl.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>

#include "fs/log/log.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/apart.h"
#include "gossip/base/util.h"

#include <utlist.h>

enum {
	HELPERS_MAX = 64,
	HELPERS_PER_USER = 8,
	/* A job times out after CHECKS_MAX checks, CHECK_MS apart. Counting checks
	 * instead of elapsed time keeps a stall of the whole daemon from causing
	 * timeouts. */
	CHECK_MS = 100,
	CHECKS_MAX = 30,
};

struct job {
	struct inspection inspection;
	void *payload;
	unsigned n_checks;
	bool is_reported;  /* done() was called */
	bool is_abandoned; /* timed out, or the daemon is stopping */
	struct job *prev, *next;
};

/* A helper thread. To start work, the event loop sets `job` and posts the semaphore
 * `go`. When finished, the helper sets is_done and writes to the pipe. */
struct helper {
	pthread_t thread;
	int pipe; /* a descriptor in the loop's table */
	sem_t go;
	struct job *job; /* NULL: idle; posting go then ends the thread */
	atomic_bool is_done;
};

struct inspector {
	uv_loop_t *loop;
	int pipe[2]; /* wakes the loop; made with the first helper */
	uv_poll_t poll;
	struct helper *helpers[HELPERS_MAX];
	size_t n_helpers;
	struct job *queue;
	size_t n_pending; /* jobs whose done() was not called yet */
	uint64_t check_ms;
	bool is_draining;
};

/* ---- Helpers ---- */

static thread_local bool is_running;

static void run_job(struct job *job)
{
	is_running = true;
	job->inspection.run(job->payload, job->inspection.size);
	is_running = false;
}

/* A helper thread has its own descriptor table (apart.h), so it reopens the wakeup
 * pipe through /proc. If that fails, the event loop still finds the results within
 * CHECK_MS. */
static void *helper_main(void *arg)
{
	struct helper *h = arg;
	char path[64];

	pthread_setname_np(pthread_self(), "ringfs-inspect");
	(void)snprintf(path, sizeof(path), "/proc/self/fd/%d", h->pipe);
	int wake = open(path, O_WRONLY | O_NONBLOCK | O_CLOEXEC);

	for (;;) {
		if (sem_wait(&h->go) != 0)
			continue;
		if (h->job == NULL)
			break;
		run_job(h->job);
		atomic_store(&h->is_done, true);
		(void)!write(wake, "", 1);
	}
	if (wake >= 0)
		close(wake);
	return NULL;
}

/* Only empty the pipe. inspector_tick() collects the results before the event loop
 * sleeps again. */
static void drain_wakeup_pipe(uv_poll_t *handle, int status, int events)
{
	const struct inspector *in = handle->data;
	char bytes[HELPERS_MAX];

	(void)status;
	(void)events;
	(void)!read(in->pipe[0], bytes, sizeof(bytes));
}

static void close_pipe(struct inspector *in)
{
	close(in->pipe[0]);
	close(in->pipe[1]);
	in->pipe[0] = in->pipe[1] = -1;
}

static int open_pipe(struct inspector *in)
{
	if (pipe2(in->pipe, O_NONBLOCK | O_CLOEXEC) != 0)
		return -errno;
	int rc = uv_poll_init(in->loop, &in->poll, in->pipe[0]);

	if (rc != 0) {
		close_pipe(in);
		return rc;
	}
	in->poll.data = in;
	return uv_poll_start(&in->poll, UV_READABLE, drain_wakeup_pipe);
}

static struct helper *add_helper(struct inspector *in)
{
	int rc = in->pipe[0] < 0 ? open_pipe(in) : 0;
	struct helper *h = xcalloc(1, sizeof(*h));

	h->pipe = in->pipe[1];
	sem_init(&h->go, 0, 0);
	if (rc == 0)
		rc = apart_start(&h->thread, helper_main, h);
	if (rc != 0) {
		log_warning("cannot start a thread to inspect callers: %s",
			    strerror(-rc));
		free(h);
		return NULL;
	}
	in->helpers[in->n_helpers++] = h;
	return h;
}

/* ---- Jobs ---- */

static void free_job(struct job *job)
{
	free(job->payload);
	free(job);
}

/* Call the done() of job, unless it was already called. payload is NULL if the
 * inspection did not complete. */
static void report_result(struct inspector *in, struct job *job,
			  const void *payload)
{
	if (job->is_reported)
		return;
	job->is_reported = true;
	in->n_pending--;
	job->inspection.done(job->inspection.data, payload);
}

static void abandon_job(struct inspector *in, struct job *job)
{
	job->is_abandoned = true;
	report_result(in, job, NULL);
}

/* Find or start an idle helper for the user uid. Returns 0; -EAGAIN if the job
 * must wait for a running one; or -EBUSY if no helper is available and all
 * running jobs hang. */
static int find_helper(struct inspector *in, uid_t uid, struct helper **out)
{
	size_t n_own = 0;
	bool may_end = false;

	*out = NULL;
	for (size_t i = 0; i < in->n_helpers; i++) {
		const struct job *job = in->helpers[i]->job;

		if (job == NULL && *out == NULL)
			*out = in->helpers[i];
		n_own += job != NULL && job->inspection.uid == uid;
		may_end |= job != NULL && !job->is_abandoned;
	}
	if (n_own >= HELPERS_PER_USER)
		*out = NULL;
	else if (*out == NULL && in->n_helpers < HELPERS_MAX)
		*out = add_helper(in);
	if (*out != NULL)
		return 0;
	return may_end ? -EAGAIN : -EBUSY;
}

/* Give job to a helper, queue it, or fail it. */
static void dispatch_job(struct inspector *in, struct job *job)
{
	struct helper *h = NULL;
	int rc = in->is_draining || job->is_reported
			 ? -EBUSY
			 : find_helper(in, job->inspection.uid, &h);

	if (rc == 0) {
		h->job = job;
		sem_post(&h->go);
	} else if (rc == -EAGAIN) {
		DL_APPEND(in->queue, job);
	} else {
		report_result(in, job, NULL);
		free_job(job);
	}
}

static void dispatch_queue(struct inspector *in)
{
	struct job *job = in->queue;

	in->queue = NULL;
	for (struct job *next = NULL; job != NULL; job = next) {
		next = job->next;
		dispatch_job(in, job);
	}
}

/* Report the job of h if it has finished, or abandon it if it has timed out.
 * Returns whether either happened. is_check is true once per CHECK_MS. */
static bool poll_helper(struct inspector *in, struct helper *h, bool is_check)
{
	struct job *job = h->job;

	if (job == NULL)
		return false;
	if (atomic_exchange(&h->is_done, false)) {
		h->job = NULL;
		report_result(in, job, job->payload);
		free_job(job);
		return true;
	}
	if (!is_check || job->is_abandoned || ++job->n_checks < CHECKS_MAX)
		return false;
	log_warning("/proc does not answer for a caller with uid %u, so its "
		    "system call may fail",
		    (unsigned)job->inspection.uid);
	abandon_job(in, job);
	return true;
}

struct inspector *inspector_create(struct uv_loop_s *loop)
{
	struct inspector *in = xcalloc(1, sizeof(*in));

	in->loop = loop;
	in->pipe[0] = in->pipe[1] = -1;
	return in;
}

void inspector_destroy(struct inspector *in)
{
	for (size_t i = 0; i < in->n_helpers; i++) {
		struct helper *h = in->helpers[i];

		poll_helper(in, h, false);
		if (h->job != NULL) { /* the thread hangs; do not join it */
			pthread_detach(h->thread);
			continue;
		}
		sem_post(&h->go);
		pthread_join(h->thread, NULL);
		sem_destroy(&h->go);
		free(h);
	}
	if (in->pipe[0] >= 0)
		close_pipe(in);
	free(in);
}

static struct job *add_job(struct inspector *in,
			   const struct inspection *inspection)
{
	struct job *job = xcalloc(1, sizeof(*job));

	job->inspection = *inspection;
	job->payload = memcpy(xmalloc(inspection->size), inspection->payload,
			      inspection->size);
	in->n_pending++;
	return job;
}

static void start_job(struct inspector *in, struct job *job)
{
	if (in->loop != NULL) {
		dispatch_job(in, job);
		return;
	}
	run_job(job);
	report_result(in, job, job->payload);
	free_job(job);
}

void inspector_start(struct inspector *in, const struct inspection *inspection)
{
	start_job(in, add_job(in, inspection));
}

/* The state of inspector_ask(). */
struct held_inspection {
	struct held *held;
	void (*done)(struct held *h, const void *payload);
	max_align_t payload[];
};

static void on_held_inspected(void *held_inspection, const void *payload)
{
	struct held_inspection *q = held_inspection;

	held_resume(q->held);
	q->done(q->held, payload != NULL ? payload : q->payload);
	free(q);
}

static void on_wait_cancelled(struct held *h, enum held_cause cause)
{
	const struct tree *t = fuse_req_userdata(h->req);

	(void)cause;
	report_result(t->inspector, h->wait.data, NULL);
}

void inspector_ask(struct held *h, const void *payload, size_t size,
		   void (*run)(void *payload, size_t size),
		   void (*done)(struct held *h, const void *payload))
{
	const struct tree *t = fuse_req_userdata(h->req);
	struct held_inspection *q = xmalloc(sizeof(*q) + size);
	const struct inspection inspection = {
		fuse_req_ctx(h->req)->uid, payload, size, run,
		on_held_inspected,	   q};
	struct job *job = add_job(t->inspector, &inspection);

	q->held = h;
	q->done = done;
	memcpy(q->payload, payload, size);
	held_wait(h, &(struct held_wait){.on_end = on_wait_cancelled,
					 .data = job,
					 .grace_ms = HELD_GRACE_MS});
	start_job(t->inspector, job);
}

void inspector_tick(struct inspector *in, uint64_t now_ms)
{
	bool is_check = now_ms >= in->check_ms, has_changed = false;

	if (is_check)
		in->check_ms = now_ms + CHECK_MS;
	for (size_t i = 0; i < in->n_helpers; i++)
		has_changed |= poll_helper(in, in->helpers[i], is_check);
	if (has_changed)
		dispatch_queue(in);
}

uint64_t inspector_due_ms(const struct inspector *in)
{
	return in->n_pending > 0 ? in->check_ms : UINT64_MAX;
}

bool inspector_is_busy(const struct inspector *in)
{
	return in->n_pending > 0;
}

void inspector_drain(struct inspector *in)
{
	in->is_draining = true;
	dispatch_queue(in);
	for (size_t i = 0; i < in->n_helpers; i++) {
		struct job *job = in->helpers[i]->job;

		if (job != NULL)
			abandon_job(in, job);
	}
}

bool inspector_is_running(void)
{
	return is_running;
}
