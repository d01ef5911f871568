/* SPDX-License-Identifier: MIT */
/* The prefetch depth, a command that ends its own attempt, late replies and a
 * failed item, in virtual time. The simulator runs the rest of the worker pool's core. */
#include <errno.h>

#include "fs/cli/work/core.h"
#include "tests/unit/check.h"

enum {
	EXIT_MS = 1000,
	LONG_MS = 30000,
};

static struct pool_core core;
static struct pool_job job;
static unsigned n_messages;

static void take_wishes(void)
{
	struct pool_wish wish;

	while (pool_next_wish(&core, &wish))
		n_messages += wish.kind == POOL_WISH_SAY;
}

static void step(uint64_t now_ms)
{
	take_wishes();
	pool_step(&core, now_ms, POOL_FREE);
	take_wishes();
}

static void tell(struct pool_event e)
{
	e.job = e.kind < POOL_ON_URGED ? &job : NULL;
	pool_hear(&core, core.now_ms, e);
	step(core.now_ms);
}

static void begin_job(void)
{
	static char key[] = "k";

	job = (struct pool_job){.key = key};
	tell((struct pool_event){.kind = POOL_ON_TAKEN});
}

static void take_key(void)
{
	pool_core_init(&core,
		       &(struct pool_config){.n_slots = 1, .look_ms = LONG_MS},
		       0);
	n_messages = 0;
	begin_job();
}

static void start_and_lose(enum pool_event_kind loss)
{
	take_key();
	tell((struct pool_event){.kind = POOL_ON_STARTED});
	tell((struct pool_event){.kind = loss});
}

static void test_exits(void)
{
	start_and_lose(POOL_ON_SELF_ENDED);
	step(EXIT_MS - 1);
	tell((struct pool_event){POOL_ON_EXITED, .end = JOB_SUCCEEDED});
	tell((struct pool_event){.kind = POOL_ON_FLUSHED});
	tell((struct pool_event){POOL_ON_SETTLED, .rc = -ENOENT});
	check_int(job.state, JOB_OVER);
	check_int(core.n_failed + n_messages, 0);
	pool_core_finish(&core);
	ok("a command that ends its own attempt and exits in time has not "
	   "failed");
}

static void test_stays(void)
{
	start_and_lose(POOL_ON_SELF_ENDED);
	check_int(core.due_ms, EXIT_MS);
	step(EXIT_MS);
	check_int(job.state, JOB_STOPS);
	pool_core_finish(&core);
	start_and_lose(POOL_ON_LOST);
	check_int(job.state, JOB_STOPS);
	pool_core_finish(&core);
	ok("a command is stopped 1 s after ending its own attempt, but "
	   "immediately after any other loss of its key");
}

static void test_restart(void)
{
	start_and_lose(POOL_ON_SELF_ENDED);
	core.terms.grace_ms = LONG_MS;
	tell((struct pool_event){.kind = POOL_ON_GONE});
	check(job.state == JOB_RUNS && !job.is_adrift, "it would be retaken");
	pool_core_finish(&core);
	ok("a key is not retaken after its command has ended the attempt");
}

/* The command is stopped, and the reply to its verdict follows a failed write. */
static void reply_late(enum job_end end, int rc)
{
	take_key();
	tell((struct pool_event){.kind = POOL_ON_STARTED});
	tell((struct pool_event){POOL_ON_INTERRUPTED, .end = end});
	tell((struct pool_event){.kind = POOL_ON_STOPPED});
	tell((struct pool_event){.kind = POOL_ON_FLUSHED});
	check_int(job.state, JOB_SETTLES);
	tell((struct pool_event){POOL_ON_UNSURE, .rc = -ENOSPC});
	tell((struct pool_event){POOL_ON_SETTLED, .rc = rc});
	step(POOL_RETRY_MIN_MS);
}

static void test_late_reply(void)
{
	reply_late(JOB_MOVED, -ENOENT);
	check_int(job.state, JOB_OVER);
	pool_core_finish(&core);
	reply_late(JOB_MOVED, 0);
	check_int(job.state, JOB_OVER);
	pool_core_finish(&core);
	reply_late(JOB_FAILED, -ENOENT);
	check_int(job.state, JOB_OVER);
	pool_core_finish(&core);
	ok("a late reply ends the job");
}

/* The command succeeds, and its result is refused with rc. Count the messages that follow the
 * reply last_rc to the next try. */
static unsigned n_messages_after(int rc, int last_rc)
{
	take_key();
	tell((struct pool_event){.kind = POOL_ON_STARTED});
	tell((struct pool_event){POOL_ON_EXITED, .end = JOB_SUCCEEDED});
	tell((struct pool_event){.kind = POOL_ON_FLUSHED});
	tell((struct pool_event){POOL_ON_SETTLED, .rc = rc});
	step(job.due_ms);
	check_int(job.state, JOB_SETTLES);
	n_messages = 0;
	tell((struct pool_event){POOL_ON_SETTLED, .rc = last_rc});
	check_int(job.state, JOB_OVER);
	pool_core_finish(&core);
	return n_messages;
}

static void test_outage(void)
{
	check_int(n_messages_after(-EROFS, -ENOENT), 1);
	check_int(n_messages_after(-ETIMEDOUT, -ENOENT), 1);
	check_int(n_messages_after(-EROFS, 0), 0);
	check_int(n_messages_after(-ENOSPC, -ENOENT), 0);
	ok("a success that an outage has left unconfirmed is reported");
}

static size_t depth_after(uint64_t started_ms, uint64_t exited_ms)
{
	take_key();
	core.terms.short_ms = 50;
	core.terms.n_ahead = 8;
	core.terms.n_waiting = 1000;
	step(started_ms);
	tell((struct pool_event){.kind = POOL_ON_STARTED});
	step(exited_ms);
	tell((struct pool_event){POOL_ON_EXITED, .end = JOB_SUCCEEDED});
	size_t depth = pool_prefetch_depth(&core);

	pool_core_finish(&core);
	return depth;
}

static void test_prefetch_depth(void)
{
	check_int(depth_after(0, 1), 8);
	check_int(depth_after(0, 20), 2);
	check_int(depth_after(19, 20), 2);
	check_int(depth_after(0, 50), 0);
	ok("a slow start reduces the prefetch depth as a slow command does");
}

/* Return whether a standby begins anew if its command has ended like this, or still
 * runs, when its daemon is gone. */
static bool resumes_after(enum job_end end, enum pool_urge urge)
{
	take_key();
	core.config.is_single = core.config.stands_by = true;
	tell((struct pool_event){.kind = POOL_ON_STARTED});
	if (end != JOB_END_NONE)
		tell((struct pool_event){POOL_ON_EXITED, .end = end});
	tell((struct pool_event){.kind = POOL_ON_GONE});
	tell((struct pool_event){POOL_ON_URGED, .urge = urge});
	bool resumes = pool_may_resume(&core);

	pool_core_finish(&core);
	return resumes;
}

static void test_resume(void)
{
	check_int(resumes_after(JOB_END_NONE, POOL_GO_ON), true);
	check_int(resumes_after(JOB_END_NONE, POOL_HURRY), false);
	check_int(resumes_after(JOB_SUCCEEDED, POOL_GO_ON), false);
	check_int(resumes_after(JOB_FAILED, POOL_GO_ON), false);
	ok("a standby begins anew only if nothing but its daemon has ended");
}

static void fail_command(void)
{
	tell((struct pool_event){.kind = POOL_ON_STARTED});
	tell((struct pool_event){POOL_ON_EXITED, .end = JOB_FAILED});
	tell((struct pool_event){.kind = POOL_ON_STOPPED});
	tell((struct pool_event){.kind = POOL_ON_FLUSHED});
	tell((struct pool_event){.kind = POOL_ON_SETTLED});
}

/* The command fails at once in a pool with two --slots values and a backlog. */
static void fail_item(bool is_map, unsigned attempts)
{
	static char zero[] = "0", one[] = "1";
	static char *const values[] = {zero, one};

	pool_core_init(&core,
		       &(struct pool_config){.n_slots = 2,
					     .values = values,
					     .attempts = attempts,
					     .look_ms = LONG_MS,
					     .parks_failures = is_map},
		       0);
	core.terms.short_ms = 100;
	core.terms.n_ahead = core.terms.n_waiting = 16;
	begin_job();
	fail_command();
}

static void test_failed_item(void)
{
	for (unsigned attempts = 0; attempts <= 2; attempts++) {
		fail_item(true, attempts);
		check_int(job.verdict, attempts < 2 ? JOB_PARK : JOB_GIVE);
		check_int(job.blame, BLAME_KEY);
		check_int(pool_prefetch_depth(&core) > 0, attempts == 2);
		pool_core_finish(&core);
	}
	fail_item(false, 1);
	check(pool_prefetch_depth(&core) > 0, "work takes no keys ahead");
	pool_core_finish(&core);
	ok("without --attempts, a failed item is parked, and none is taken "
	   "ahead");
}

int main(void)
{
	test_failed_item();
	test_resume();
	test_prefetch_depth();
	test_exits();
	test_stays();
	test_restart();
	test_late_reply();
	test_outage();
	return 0;
}
