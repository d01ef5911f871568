/* SPDX-License-Identifier: MIT */
/* How a worker thread yields to other processes during a long job. */
#include <poll.h>
#include <semaphore.h>
#include <sys/resource.h>

#include "gossip/base/load.h"
#include "gossip/base/util.h"
#include "ring/disk/disk.h"
#include "tests/unit/check.h"

static struct disk *disk;
static sem_t finished;
static long n_waiting;
static int n_samples, nice_before, nice_after;

/* Replaces the real load of the machine. */
long load_count_waiting(void)
{
	n_samples++;
	return n_waiting;
}

static int yield(struct disk_job *job)
{
	(void)job;
	n_samples = 0;
	nice_before = getpriority(PRIO_PROCESS, 0);
	disk_yield(disk);
	nice_after = getpriority(PRIO_PROCESS, 0);
	return 0;
}

static int yield_until_closing(struct disk_job *job)
{
	disk_yield(disk);
	sem_post(&finished);
	while (!disk_is_closing(disk))
		poll(NULL, 0, 1);
	return yield(job);
}

static void on_done(struct disk_job *job)
{
	check_int(job->rc, 0);
}

static void on_wake(void *data)
{
	(void)data;
	sem_post(&finished);
}

static void run(int (*work)(struct disk_job *job))
{
	static struct disk_job job;

	job = (struct disk_job){.work = work, .done = on_done};
	disk_post(disk, &job);
	sem_wait(&finished);
	disk_take(disk);
}

/* Only a privileged user gets a negative nice value. */
static void test_at(int wanted_nice)
{
	setpriority(PRIO_PROCESS, 0, wanted_nice);
	int nice = getpriority(PRIO_PROCESS, 0);

	sem_init(&finished, 0, 0);
	disk = disk_create(
		&(struct disk_config){.name = "test", .wake = on_wake});
	for (n_waiting = 0; n_waiting < 2; n_waiting++) {
		run(yield);
		check_int(nice_before, nice);
		check_int(nice_after, nice < 0 ? 0 : nice);
		check_int(n_samples > 1, n_waiting > 0);
	}
	run(yield_until_closing);
	check_int(disk_destroy(disk, boot_ms() + 60000), true);
	check_int(nice_after, nice);
	check_int(n_samples, 0);
	sem_destroy(&finished);
	ok("at nice %d, a disk thread yields only during the current job, and "
	   "not while closing",
	   nice);
}

int main(void)
{
	test_at(-15);
	test_at(3);
	return 0;
}
