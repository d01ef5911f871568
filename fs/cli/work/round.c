/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fs/cli/ctl.h"
#include "gossip/base/util.h"

static void wait_for(sem_t *semaphore)
{
	while (sem_wait(semaphore) < 0)
		continue;
}

static void take_one(struct round *r)
{
	struct round_take *t = &r->takes[r->n_begun++];

	t->lock = work_take(t->lock);
	if (--r->n_left == 0)
		sem_post(&r->taken);
}

static void *run_taker(void *data)
{
	struct round *r = data;

	for (;;) {
		wait_for(&r->wanted);
		take_one(r);
	}
	return NULL;
}

static int start_thread(struct round *r, void *(*run)(void *round))
{
	pthread_t thread;
	int rc = pthread_create(&thread, NULL, run, r);

	return rc != 0 ? -rc : -pthread_detach(thread);
}

static void converse(struct round *r)
{
	int fd = open(r->dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	r->rc = fd < 0 ? -errno : ctl_converse(fd, &r->ask, &r->answer);
	if (fd >= 0)
		close(fd);
}

/* Each take waits for its own commit. So make them all at the same time: then
 * the ring puts everything into one. */
static void run(struct round *r)
{
	/* One request is left for this thread. */
	size_t n = r->n_takes - (r->ask.len == 0);

	while (r->n_takers < n && start_thread(r, run_taker) == 0)
		r->n_takers++;
	n = least(n, r->n_takers);
	r->n_begun = 0;
	r->n_left = r->n_takes;
	for (size_t i = 0; i < n; i++)
		sem_post(&r->wanted);
	if (r->ask.len > 0)
		converse(r);
	for (size_t i = n; i < r->n_takes; i++)
		take_one(r);
	if (r->n_takes > 0)
		wait_for(&r->taken);
}

static void *run_all(void *data)
{
	struct round *r = data;
	eventfd_t n;

	while (eventfd_read(r->begun, &n) == 0) {
		run(r);
		eventfd_write(r->over, 1);
	}
	return data;
}

int round_init(struct round *r, const char *dir)
{
	*r = (struct round){.dir = dir,
			    .begun = eventfd(0, EFD_CLOEXEC),
			    .over = eventfd(0, EFD_CLOEXEC)};
	if (r->begun < 0 || r->over < 0)
		return -errno;
	sem_init(&r->wanted, 0, 0);
	sem_init(&r->taken, 0, 0);
	return start_thread(r, run_all);
}

bool round_is_next(const struct round *r)
{
	return !r->is_running && boot_ms() >= r->next_ms;
}

void round_begin(struct round *r)
{
	if (r->is_running || (r->n_takes == 0 && r->ask.len == 0))
		return;
	r->is_running = true;
	r->next_ms = boot_ms() + WORK_APART_MS;
	eventfd_write(r->begun, 1);
}

void round_end(struct round *r)
{
	eventfd_t n;

	eventfd_read(r->over, &n);
	r->is_running = false;
}

void round_clear(struct round *r)
{
	r->n_takes = 0;
	text_finish(&r->ask);
	text_finish(&r->answer);
}
