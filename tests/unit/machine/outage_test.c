/* SPDX-License-Identifier: MIT */
/* When a queue or the top level is reported because all its jobs fail. */
#include "tests/unit/machine/memory_rig.h"

#define PATIENCE_MS MINUTE_MS

static bool is_top;
static uint32_t q;

static bool has_outage(const struct machine *k)
{
	return machine_queue_obstacle(k, q, w.now_ms, w.now_ms * 1000).kind ==
	       RING_OBSTACLE_OUTAGE;
}

static bool gets_outage(void)
{
	pass(PATIENCE_MS + SECOND_MS);
	return has_outage(w.k);
}

static void begin(int n_jobs)
{
	world_begin(RING_LEVEL, RING_KEEP_S, 16);
	q = is_top ? RING_TOP : make_queue("q");
	pass(HOUR_MS);
	check_int(set_policy(q, RING_POLICY_ATTEMPTS, 100), 0);
	for (int i = 0; i < n_jobs; i++)
		check_int(submit(q, named("%d", i), 0), 0);
}

static void fail_jobs(int first, int last)
{
	pass(SECOND_MS);
	for (int i = first; i <= last; i++)
		fail(q, named("%d", i), RING_GIVE);
}

static void test_backlog(void)
{
	begin(3000);
	fail_jobs(1500, 1501);
	check(!gets_outage(), "two jobs are enough");
	fail_jobs(1502, 1502);
	pass(PATIENCE_MS - SECOND_MS);
	check(!has_outage(w.k), "the patience is ignored");
	pass(2 * SECOND_MS);
	check(has_outage(w.k), "the backlog hides the outage");
	snapshot();
	check(has_outage(w.twin), "a restart hides the outage");
	world_end("three failing jobs among thousands are an outage");
}

static void test_successes(void)
{
	begin(30);
	fail_jobs(0, 19);
	check_int(run_once(q, "cron"), 0);
	check_int(act(q, RING_CLAIM, "claim"), 0);
	check_int(act(q, RING_FINISH, "claim"), 0);
	fail_jobs(20, 20);
	check(gets_outage(), "a claim or a cron job hides the outage");
	succeed(q, "29");
	fail_jobs(0, 20);
	check(!gets_outage(), "jobs that failed before the success count");
	snapshot();
	check(!has_outage(w.twin), "they count after a restart");
	fail_jobs(21, 23);
	check(gets_outage(), "they hide the next outage");
	world_end("only the success of a job ends an outage");
}

static void test_long_jobs(void)
{
	begin(4);
	fail_jobs(0, 2);
	check_int(act(q, RING_TAKE, "3"), 0);
	check(!gets_outage(), "old failures count beside a running job");
	fail_jobs(0, 0);
	check(has_outage(w.k), "a running job hides new failures");
	check_int(act(q, RING_TAKE, "1"), 0);
	check(has_outage(w.k), "each retry interrupts the report");
	check(!gets_outage(), "a job that has recovered counts");
	world_end("long jobs after a short outage are not reported");
}

static void attempt(const char *name, uint64_t ms, enum ring_op_type end)
{
	check_int(act(q, RING_TAKE, name), 0);
	pass(ms);
	check_int(act(q, end, name), 0);
}

static void begin_outage(void)
{
	fail_jobs(0, 9);
	pass(2 * PATIENCE_MS);
	fail_jobs(0, 9);
	pass(HOUR_MS); /* ends every backoff */
	check(has_outage(w.k), "there is no outage");
}

static void test_busy_worker(void)
{
	begin(12);
	check_int(act(q, RING_TAKE, "11"), 0);
	pass(10 * MINUTE_MS);
	check_int(act(q, RING_GIVE, "11"), 0);
	pass(SECOND_MS);
	begin_outage();
	check_int(act(q, RING_TAKE, "0"), 0);
	check(has_outage(w.k), "the start of a retry ends the outage");
	check(!gets_outage(), "jobs that wait for a busy worker count");
	snapshot();
	check(!has_outage(w.twin), "they count after a restart");
	check_int(act(q, RING_GIVE, "0"), 0);
	check(has_outage(w.k), "the next failure is not reported");
	world_end("jobs that only wait for a busy worker are not failing");
}

static void test_hanging_jobs(uint64_t usual_ms)
{
	begin(12);
	attempt("11", usual_ms, RING_KEEP);
	begin_outage();
	check_int(act(q, RING_TAKE, "0"), 0);
	check_int(gets_outage(), usual_ms < PATIENCE_MS / 2);
	pass(2 * usual_ms);
	check(has_outage(w.k), "a job that hangs ends the outage");
	world_end("jobs that take much longer than usual do not end an outage");
}

static void test_timeouts(void)
{
	begin(12);
	begin_outage();
	attempt("9", 10 * MINUTE_MS, RING_GIVE);
	fail_jobs(1, 1);
	check_int(act(q, RING_TAKE, "0"), 0);
	pass(10 * MINUTE_MS);
	check(has_outage(w.k), "a slow failure interrupts the report");
	world_end("an outage goes on while attempts take long to fail");
}

static void test_idle_worker(void)
{
	begin(12);
	check_int(
		set_policy(q, RING_POLICY_BACKOFF, ring_pair(HOUR_MS, HOUR_MS)),
		0);
	fail_jobs(0, 8);
	pass(2 * PATIENCE_MS);
	fail_jobs(9, 9);
	check_int(act(q, RING_TAKE, "10"), 0);
	check_int(act(q, RING_TAKE, "11"), 0);
	check_int(gets_outage(), is_top); /* its idle workers are not known */
	if (!is_top)
		ask(q, (struct ring_op){.type = RING_DEMAND, .token = 1});
	check(has_outage(w.k), "a long job hides the jobs in their backoff");
	world_end("jobs in their backoff count beside an idle worker");
}

static void test_operator(void)
{
	begin(3);
	fail_jobs(0, 2);
	check(gets_outage(), "there is no outage");
	check_int(is_top ? act(q, RING_CANCEL, "0")
			 : set_policy(q, RING_POLICY_PAUSED, 1),
		  0);
	check(!gets_outage(), "the outage is still reported");
	world_end("cancelled jobs and paused queues are not reported");
}

static void run(uint64_t seed)
{
	(void)seed;
	for (int i = 0; i < 2; i++) {
		is_top = i == 1;
		test_backlog();
		test_successes();
		test_long_jobs();
		test_busy_worker();
		test_hanging_jobs(SECOND_MS);
		test_hanging_jobs(10 * MINUTE_MS);
		test_timeouts();
		test_idle_worker();
		test_operator();
	}
}

int main(void)
{
	return scratch_run(run, 0);
}
