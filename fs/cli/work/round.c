/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "fs/cli/ctl.h"
#include "gossip/base/util.h"

static void *take(void *data)
{
	struct round_take *t = data;

	t->lock = work_take(t->dir, t->key, t->is_once);
	return NULL;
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
	pthread_t threads[ROUND_TAKES_MAX];
	bool runs[ROUND_TAKES_MAX] = {false};

	/* One request is left for this thread. */
	for (size_t i = r->ask.len == 0; i < r->n_takes; i++)
		runs[i] = pthread_create(&threads[i], NULL, take,
					 &r->takes[i]) == 0;
	if (r->ask.len > 0)
		converse(r);
	for (size_t i = 0; i < r->n_takes; i++)
		if (runs[i])
			pthread_join(threads[i], NULL);
		else
			take(&r->takes[i]);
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
	pthread_t thread;

	*r = (struct round){.dir = dir,
			    .begun = eventfd(0, EFD_CLOEXEC),
			    .over = eventfd(0, EFD_CLOEXEC)};
	if (r->begun < 0 || r->over < 0)
		return -errno;
	int rc = pthread_create(&thread, NULL, run_all, r);
	if (rc == 0)
		rc = pthread_detach(thread);
	return -rc;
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
