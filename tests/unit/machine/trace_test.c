/* SPDX-License-Identifier: MIT */
/* At each released feature level, the state machine must pass through the same
 * states as the release did. A failure means that an entry has a new effect without
 * a new level, so the nodes of a mixed cluster would diverge.
 *
 * With the arguments LEVEL SEED, it writes that log for tests/compat/replay.c. */
#include <glob.h>
#include <inttypes.h>

#include "ring/machine/dump.h"
#include "tests/unit/trace/trace.h"
#include "tests/unit/machine/mem_store.h"

#define RELOAD_ENTRIES 97

static const struct machine_events no_events;

static uint64_t apply(struct machine *k, const struct trace *t)
{
	check_int(machine_apply(k, t->index, t->entry.base, t->entry.len), 0);
	machine_move_all(k);
	return machine_hash(k);
}

static void write_entry(const struct trace *t, uint64_t hash, FILE *out)
{
	const uint64_t head[] = {hash, t->entry.len};

	check(fwrite(head, sizeof(head), 1, out) == 1 &&
		      fwrite(t->entry.base, t->entry.len, 1, out) == 1,
	      "the entry is written");
}

static void discard(void *data, const void *bytes, size_t len)
{
	(void)data, (void)bytes, (void)len;
}

/* Replace k by a machine that is loaded from its snapshot. */
static struct machine *reload(struct machine *k, struct mem_store *store)
{
	struct store_batch batch = {0};

	machine_collect(k, &batch);
	mem_store_write(store, &batch);
	mem_batch_finish(&batch);
	check(machine_dump(k, discard, discard, NULL) == 0,
	      "a backup finds no damage in an intact state");
	machine_destroy(k);
	k = mem_store_load(store, &no_events);
	check(k != NULL, "the snapshot loads");
	return k;
}

/* Returns the sum of the hashes of all states. out may be NULL. */
static uint64_t run(unsigned level, uint64_t seed, bool reloads, FILE *out)
{
	struct machine *k = machine_create(&no_events);
	struct mem_store store = {0};
	struct trace t;
	uint64_t sum = 0;

	trace_init(&t, level, seed);
	while (trace_next(&t, k)) {
		uint64_t hash = apply(k, &t);

		sum += hash;
		if (out != NULL)
			write_entry(&t, hash, out);
		if (reloads && t.index % RELOAD_ENTRIES == 0)
			k = reload(k, &store);
	}
	trace_finish(&t);
	mem_store_finish(&store);
	machine_destroy(k);
	return sum;
}

/* The line is "LEVEL SEED SUM". Returns the level. */
static unsigned check_line(const char *path, char *line)
{
	unsigned level = strtoul(line, &line, 10);
	uint64_t seed = strtoull(line, &line, 10);

	check(run(level, seed, true, NULL) == strtoull(line, NULL, 16),
	      "%s differs; to find the entry, run "
	      "tests/compat/trace.bash RELEASE %" PRIu64,
	      path, seed);
	return level;
}

static unsigned test_release(const char *path)
{
	FILE *file = fopen(path, "r");
	unsigned level = 0;
	char line[64];

	check(file != NULL, "%s opens", path);
	for (int i = 0;
	     i < check_times(128) && fgets(line, sizeof(line), file) != NULL;
	     i++)
		level = check_line(path, line);
	check(fclose(file) == 0 && level > 0, "%s has hashes", path);
	ok("holes 32: level %u passes through the states in %s", level, path);
	return level;
}

static void test_releases(void)
{
	unsigned levels = 0;
	glob_t paths;

	check_int(glob("tests/golden/*.trace", 0, NULL, &paths), 0);
	for (size_t i = 0; i < paths.gl_pathc; i++)
		levels |= 1U << test_release(paths.gl_pathv[i]);
	globfree(&paths);
	check(levels & 1U << (RING_LEVEL - 1),
	      "the previous level has a trace");
}

static void test_snapshots(void)
{
	for (uint64_t seed = 1; seed <= check_times(32); seed++)
		check(run(RING_LEVEL, seed, true, NULL) ==
			      run(RING_LEVEL, seed, false, NULL),
		      "seed %" PRIu64, seed);
	ok("at the highest level, loading a snapshot changes no later state");
}

int main(int argc, char **argv)
{
	if (argc == 3) {
		run(strtoul(argv[1], NULL, 10), strtoull(argv[2], NULL, 10),
		    true, stdout);
		return 0;
	}
	test_releases();
	test_snapshots();
	return 0;
}
