/* SPDX-License-Identifier: MIT */
/* A ring that is left alone for a year, in virtual time: an application whose
 * week of jobs is several times the limit, cron jobs, daily batches, a job that
 * never ends, failures and restarts. Nothing may be refused, and the memory, the
 * store's file and the series of the metrics must level off.
 *
 * SCALE=N multiplies the work and the limit by N. */
#include <inttypes.h>

#include "fs/status/facts.h"
#include "ring/ring_impl.h"
#include "tests/unit/machine/memory_rig.h"

#define N_DAYS 365

enum figure {
	MEMORY,
	DISK,
	SERIES,
	QUEUES,
	N_FIGURES
};

static uint64_t dice, scale = 1;
static uint32_t app, daily, shards;

static uint32_t roll(uint32_t n)
{
	return (uint32_t)(check_random(&dice) % n);
}

static void run_application(unsigned hour)
{
	for (uint64_t i = 0; i < 5 * scale; i++) {
		const char *name = named("job-%u-%" PRIu64, hour, i);

		check_int(submit(app, name, 1000 + roll(4000)), 0);
		while (roll(10) == 0 && key(app, name)->attempts < 4)
			fail(app, name, RING_GIVE);
		succeed(app, name);
		check(key(app, name)->note_len > 0, "its result is there");
	}
}

static int run_slot(uint32_t q, const char *name)
{
	int rc = ask(q, (struct ring_op){.type = RING_CLAIM,
					 .name = name,
					 .args.flags = RING_FLAG_ONCE,
					 .args.retain_s = 2 * 3600});

	return rc != 0 ? rc : act(q, RING_KEEP, name);
}

/* A machine that comes late must find that the run is done. */
static void run_cron(unsigned hour)
{
	check_int(run_slot(RING_TOP, named("hourly@%u", hour)), 0);
	check_int(run_slot(app, named("sweep@%u", hour)), 0);
	if (hour >= 6 * 24)
		check_int(run_slot(app, named("sweep@%u", hour - 6 * 24)),
			  -EEXIST);
}

/* Some batches have items that fail for good, and some are interrupted. Nobody
 * comes back to them. */
static void run_batch(const char *name)
{
	uint32_t q = make_queue(name), n_run = roll(5) == 0 ? roll(12) : 12;

	mark(q, RING_MARK_OWN);
	for (uint32_t i = 0; i < 12; i++) {
		const char *item = named("item%u", i);

		check_int(submit(q, item, 0), 0);
		if (i < n_run && roll(30) == 0)
			fail(q, item, RING_PARK);
		else if (i < n_run)
			succeed(q, item);
	}
	if (n_run == 12)
		mark(q, RING_MARK_DELIVERED);
}

static void write_checkpoint(void)
{
	check_int(ask(shards, (struct ring_op){.type = RING_NOTE,
					       .name = "long",
					       .note = filler,
					       .note_len = roll(8000)}),
		  0);
}

/* Its report needs the first job of the day, and runs at the end. */
static void run_day(unsigned day)
{
	char report[32], input[32];

	(void)snprintf(report, sizeof(report), "report%u", day);
	(void)snprintf(input, sizeof(input), "app/job-%u-0", day * 24);
	for (unsigned hour = day * 24; hour < (day + 1) * 24; hour++) {
		run_application(hour);
		if (hour % 24 == 0)
			check_int(submit_with(daily, report, 0, after(input)),
				  0);
		run_cron(hour);
		write_checkpoint();
		pass(HOUR_MS);
		check(!memory_of(w.k).is_full, "an alarm in hour %u", hour);
	}
	check(key(app, strchr(input, '/') + 1)->note_len > 0, "day %u", day);
	succeed(daily, report);
	for (uint64_t i = 0; i < 3 * scale; i++)
		run_batch(named("map-%u-%" PRIu64, day, i));
	if (roll(10) > 0)
		return;
	restart();
	check_int(act(shards, RING_TAKE, "long"), 0);
}

static uint64_t size_of(const char *name)
{
	char path[512];
	struct stat st;

	(void)snprintf(path, sizeof(path), "%s/store/%s", scratch_dir, name);
	return stat(path, &st) == 0 ? (uint64_t)st.st_size : 0;
}

static void measure(uint64_t out[N_FIGURES])
{
	struct ring *r = xcalloc(1, sizeof(*r));
	struct facts f = {.version = "", .rates = &(struct rates){0}};
	struct text metrics = {0};

	/* Reading queues needs only the keys, and the time of the log. */
	r->keys = w.k;
	r->log.status.is_leader = true;
	r->log.base_ms = machine_now_ms(w.k);
	facts_gather_queues(&f, r);
	facts_metrics(&f, &metrics);
	out[MEMORY] = memory_of(w.k).used;
	out[DISK] = size_of("keys.db") + size_of("keys.db-wal");
	out[SERIES] = 0;
	for (size_t i = 0; i + 1 < metrics.len; i++)
		out[SERIES] +=
			metrics.base[i] == '\n' && metrics.base[i + 1] != '#';
	out[QUEUES] = f.n_queues;
	text_finish(&metrics);
	facts_finish(&f);
	free(r);
}

static void run(uint64_t seed)
{
	static const char *const names[N_FIGURES] = {"memory", "disk", "series",
						     "queues"};
	/* The highest figures of the first quarter, and of the rest. */
	uint64_t most[2][N_FIGURES] = {{0}}, now[N_FIGURES];

	dice = seed;
	world_begin(RING_LEVEL, RING_KEEP_S, scale);
	app = make_queue("app");
	daily = make_queue("daily");
	shards = make_queue("shards");
	check_int(set_policy(app, RING_POLICY_BACKOFF, 0), 0);
	check_int(act(shards, RING_CLAIM, "long"), 0);
	for (unsigned day = 0; day < N_DAYS; day++) {
		run_day(day);
		if (day % 4 != 0)
			continue;
		snapshot();
		measure(now);
		for (int i = 0; i < N_FIGURES; i++)
			if (now[i] > most[day > N_DAYS / 4][i])
				most[day > N_DAYS / 4][i] = now[i];
	}
	for (int i = 0; i < N_FIGURES; i++) {
		printf("# %s: %" PRIu64 ", then %" PRIu64 "\n", names[i],
		       most[0][i], most[1][i]);
		check(most[0][i] > 0 && most[1][i] <= most[0][i] * 5 / 4,
		      "%s grows", names[i]);
	}
	check_int(most[1][SERIES], most[0][SERIES]);
	check(most[1][MEMORY] <= scale * MIB, "over the limit");
	check(queue(app)->stripped_us > 0, "the memory was never short");
	world_end("in a year nothing is refused, and nothing piles up");
}

int main(int argc, char **argv)
{
	const char *given = getenv("SCALE");

	if (given != NULL)
		scale = strtoull(given, NULL, 10);
	return scratch_run(run, check_seed(argc, argv));
}
