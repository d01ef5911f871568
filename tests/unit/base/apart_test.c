/* SPDX-License-Identifier: MIT */
/* Work that ends after its caller has stopped waiting. */
#include "gossip/base/apart.h"

#include <errno.h>
#include <semaphore.h>
#include <stdatomic.h>

#include "tests/unit/check.h"

static sem_t may_end, has_ended;
static pthread_key_t at_end; /* its destructor runs when a thread ends */
static atomic_int n_runs, result;

static void on_end(void *sem)
{
	sem_post(sem);
}

static int work(const void *arg)
{
	(void)arg;
	pthread_setspecific(at_end, &has_ended);
	n_runs++;
	sem_wait(&may_end);
	return result;
}

static int run(int arg)
{
	return apart_run(work, &arg, sizeof(arg));
}

static void let_end(int rc)
{
	result = rc;
	sem_post(&may_end);
	sem_wait(&has_ended);
}

static void test_late_success(void)
{
	check_int(run(1), -ETIMEDOUT);
	check_int(run(1), -ETIMEDOUT);
	let_end(0);
	check_int(run(1), 0);
	check_int(n_runs, 1);
	ok("a repeated call gets the success of a run that was late");
	check_int(run(1), -ETIMEDOUT);
	let_end(0);
	ok("it gets it only once");
	check_int(run(2), -ETIMEDOUT);
	let_end(0);
	check_int(n_runs, 3);
	ok("a late success does not count for other work");
}

static void test_late_failure(void)
{
	check_int(run(3), -ETIMEDOUT);
	let_end(-EIO);
	check_int(run(3), -EIO); /* waiting for the next run would time out */
	let_end(0);
	check_int(run(3), 0);
	ok("after a late failure the work is repeated, but not waited for");
}

int main(void)
{
	sem_init(&may_end, 0, 0);
	sem_init(&has_ended, 0, 0);
	pthread_key_create(&at_end, on_end);
	test_late_success();
	test_late_failure();
	return 0;
}
