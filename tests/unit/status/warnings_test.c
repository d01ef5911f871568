/* SPDX-License-Identifier: MIT */
/* The warnings about memory and workers: each is raised, and cleared. */
#include "gossip/base/duration.h"
#include "tests/unit/status/facts_rig.h"

#define MIB (UINT64_C(1) << 20)

static struct ring_queue mail = {.id = 1, .name = "mail"};
static struct facts f;
static struct trend trend;
static uint64_t now_ms;

static void says(void (*put)(const struct facts *f, struct text *out),
		 const char *wanted)
{
	struct text said = {0};

	put(&f, &said);
	text_add(&said, "", 1);
	check(strcmp(said.base, wanted) == 0, "\"%s\"", said.base);
	text_finish(&said);
}

static void begin(void)
{
	trend = (struct trend){0};
	f = (struct facts){.memory = {.limit = 1000 * MIB,
				      .shared = 900 * MIB,
				      .pinned = 500 * MIB,
				      .largest = &mail,
				      .is_backlog = true}};
	trend_note(&trend, f.memory.pinned, now_ms);
}

/* Add so many bytes in each of n steps. */
static void grow(int64_t bytes, uint64_t step_ms, unsigned n)
{
	while (n-- > 0) {
		now_ms += step_ms;
		f.memory.pinned += (uint64_t)bytes;
		trend_note(&trend, f.memory.pinned, now_ms);
	}
}

static void foresees(const char *time)
{
	char wanted[128] = "";

	if (time != NULL)
		(void)snprintf(wanted, sizeof(wanted),
			       "at this rate the memory is full in %s: the "
			       "queue mail has most of it",
			       time);
	facts_foresee(&f, &trend, now_ms, now_ms);
	says(facts_put_memory_reason, wanted);
}

static void test_forecast(void)
{
	begin();
	grow(MIB, 15 * MINUTE_MS, 3);
	foresees(NULL);
	grow(MIB, 15 * MINUTE_MS, 109);
	foresees("3 d");
	grow(MIB, 15 * MINUTE_MS, 96);
	foresees("2 d");
	now_ms += HOUR_MS;
	foresees(NULL);
	ok("steady growth is a warning, until it ends");

	f.memory.is_backlog = false;
	grow(MIB, 15 * MINUTE_MS, 8);
	f.memory.expiry_ms = now_ms + DAY_MS;
	foresees(NULL);
	f.memory.expiry_ms = now_ms + 3 * DAY_MS;
	foresees("46 h");
	ok("done keys that will expire in time cause no warning");

	begin();
	grow(40 * MIB, DAY_MS, 6);
	foresees("4 d");
	grow(-200 * (int64_t)MIB, 1, 1);
	foresees(NULL);
	ok("daily growth also causes a warning, until there is room again");

	begin();
	grow(0, DAY_MS, 7);
	grow(MIB / 10, SECOND_MS, 1200);
	foresees("47 min");
	now_ms += MINUTE_MS;
	foresees(NULL);
	ok("a burst is a warning only while it goes on");
}

static void test_full(void)
{
	begin();
	f.memory.used = f.memory.limit;
	foresees(NULL);
	f.memory.is_full = true;
	says(facts_put_memory_reason,
	     "the memory is full: the queue mail has most of it");
	ok("full memory causes a warning, but evictable keys do not");

	f.memory.is_only_quota = true;
	f.memory.refused_uid = 1001;
	says(facts_put_memory_reason, "user 1001 has reached the memory quota");
	f.memory.is_quota_shared = true;
	f.fills_s = 3 * DAY_MS / 1000;
	says(facts_put_memory_reason,
	     "the unprivileged users have reached their shared memory quota; "
	     "at this rate the memory is full in 3 d: the queue mail has most "
	     "of it");
	ok("a quota is named as such, and does not hide the forecast");
}

static void test_workers(void)
{
	static const struct ring_queue top = {.id = RING_TOP};
	struct facts_queue q = {.queue = &mail, .unstaffed_s = 60};

	f = (struct facts){.queues = &q, .n_queues = 1, .top.queue = &top};
	says(facts_put_worker_reason, "");
	q.unstaffed_s++;
	says(facts_put_worker_reason,
	     "keys have had no worker in mail for 61 s (if that is intended: "
	     "ringfs queue mail patience=none)");
	mail.is_batch = true;
	says(facts_put_worker_reason, "");
	mail.is_batch = false;
	mail.policy[RING_POLICY_PATIENCE] = RING_PATIENCE_NONE;
	says(facts_put_worker_reason, "");
	ok("a minute without a worker is a warning, unless that is intended");

	f.mountpoint = "/my ring";
	f.top.unstaffed_s = 60;
	says(facts_put_worker_reason, "");
	f.top.unstaffed_s++;
	says(facts_put_worker_reason,
	     "keys have had no worker at the top level for 61 s (if that is "
	     "intended: echo patience none >'/my ring'/ctl)");
	f.top.queue = &(struct ring_queue){.policy[RING_POLICY_PATIENCE] =
						   RING_PATIENCE_NONE};
	says(facts_put_worker_reason, "");
	ok("a minute without a worker is also a warning at the top level");
}

int main(void)
{
	test_forecast();
	test_full();
	test_workers();
	return 0;
}
