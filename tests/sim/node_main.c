/* SPDX-License-Identifier: MIT */
/* sim nodes [--log] [--twice] [--break NAME] [--only FAMILY,...] [--fleet N]
 *	[--queues | --reuse | --live [--lasting FAULT]] SEED[-SEED]...
 *
 * Runs each seed in a process of its own, one after the other, until one fails;
 * then stderr says what was broken, and the seed. --log prints the events;
 * --twice runs each seed twice, and expects the same trace; --break plants a
 * bug (node.h), which must be found; --only selects families of faults; --fleet
 * sets the number of nodes, with a daemon's settings; --queues adds the users of
 * queues (queue.h), upgrades and wrong wall clocks; --reuse does the same with
 * the users of queue/reuse.c; --live leaves a minority broken (queue/live.c),
 * and --lasting says how: hang, full, cut, crash or rare-crash.
 * --elastic gives the nodes zones, and lets them hand over their votes. --slow limits
 * the bandwidth of links and disks, and makes many notes large. --leases changes the
 * lease among the faults. */
#include "tests/sim/node.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/personality.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/sim/node_locks.h"
#include "tests/sim/node_minority.h"
#include "tests/sim/queue/live.h"
#include "tests/sim/queue/queue.h"
#include "tests/sim/queue/reuse.h"
#include "tests/sim/replay.h"

#define HEAL_US	  (90 * (uint64_t)SECOND)
#define STEP_US	  (100000)
#define SETTLE_US (2 * (uint64_t)SECOND)

static const char *const planted_names[] = {
	[PLANTED_NOSYNC] = "nosync",
	[PLANTED_LEASE] = "lease",
	[PLANTED_LIAR] = "liar",
	[PLANTED_SKIP] = "skip",
	[PLANTED_TTL] = "ttl",
	[PLANTED_BEHIND] = "behind",
	[PLANTED_PRIORITY] = "priority",
	[PLANTED_ORDER] = "order",
	[PLANTED_PLACE] = "place",
	[PLANTED_LIMIT] = "limit",
	[PLANTED_RATE] = "rate",
	[PLANTED_PAUSE] = "pause",
	[PLANTED_UNEVEN] = "uneven",
	[PLANTED_MISSED] = "missed",
	[PLANTED_STALE] = "stale",
	[PLANTED_EARLY] = "early",
	[PLANTED_AFTER] = "after",
	[PLANTED_TURNS] = "turns",
	[PLANTED_CROWD] = "crowd",
	[PLANTED_BURST] = "burst",
	[PLANTED_STALL] = "stall",
	[PLANTED_IDLE] = "idle",
	[PLANTED_DEAF] = "deaf",
	[PLANTED_TWICE] = "twice",
	[PLANTED_DROPPED] = "dropped",
	[PLANTED_LOST] = "lost",
	[PLANTED_NOTE] = "note",
	[PLANTED_HERD] = "herd",
	[PLANTED_UNWATCHED] = "unwatched",
	[PLANTED_UNRESERVED] = "unreserved",
	[PLANTED_OVERDUE] = "overdue",
	[PLANTED_HURRIED] = "hurried",
	[PLANTED_HASTY] = "hasty",
	[PLANTED_TOLD] = "told",
	[PLANTED_UNSURE] = "unsure",
	[PLANTED_ABSENT] = "absent",
	[PLANTED_RERUN] = "rerun",
	[PLANTED_UNFENCED] = "unfenced",
	[PLANTED_LAGGING] = "lagging",
	[PLANTED_UNFORGIVEN] = "unforgiven",
	[PLANTED_UNMARKED] = "unmarked",
	[PLANTED_LOWERED] = "lowered",
};

static const char *const family_names[] = {
	[FAMILY_KILL] = "kill",	  [FAMILY_POWER] = "power",
	[FAMILY_STOP] = "stop",	  [FAMILY_CUT] = "cut",
	[FAMILY_LINK] = "link",	  [FAMILY_DISK] = "disk",
	[FAMILY_WIPE] = "wipe",	  [FAMILY_MOVE] = "move",
	[FAMILY_ALL] = "all",	  [FAMILY_UPGRADE] = "upgrade",
	[FAMILY_CLOCK] = "clock",
};

#define GRACE_MS 12000 /* with --grace */

static unsigned only;  /* families; 0: as drawn */
static uint32_t fleet; /* nodes; 0: as drawn */

static void on_abort(int signum)
{
	fprintf(stderr, "seed %llu: killed by signal %d at %.3f ms\n",
		(unsigned long long)world.seed, signum,
		(double)world.sim.now_us / 1000);
	signal(signum, SIG_DFL);
	raise(signum);
}

/* The faults are over: within some time everything must be well. */
static void converge(void)
{
	uint64_t until = world.sim.now_us + HEAL_US;
	const char *why = "";

	while (!check_is_quiet(&why)) {
		if (world.sim.now_us > until)
			broken("after %u s of peace: %s",
			       (unsigned)(HEAL_US / SECOND), why);
		world_run(world.sim.now_us + STEP_US);
		calls_check();
	}
}

static void probe_all(void)
{
	uint64_t until = world.sim.now_us + 10 * (uint64_t)SECOND;
	const char *why = "";

	for (uint32_t i = 1; i <= world.plan.n_nodes; i++)
		if (world.nodes[i].state == NODE_UP)
			calls_probe(&world.nodes[i]);
	while (!calls_probed(&why)) {
		if (world.sim.now_us > until)
			broken("after all: %s", why);
		world_run(world.sim.now_us + STEP_US);
	}
}

static void print_end(void)
{
	printf("seed %llu: %u nodes, hash %016llx, %llu events, %llu entries, "
	       "%lu instants, %.1f s\n",
	       (unsigned long long)world.seed, world.plan.n_nodes,
	       (unsigned long long)(world.hash ^ world.sim.hash),
	       (unsigned long long)world.n_run, (unsigned long long)check_top(),
	       check_instants(), (double)world.sim.now_us / SECOND);
	if (world.reuses_names) {
		reuse_print();
	} else if (world.has_queues && !world.checks_liveness) {
		printf("# %lu keys of queues have started\n", model_n_starts());
		waiters_print();
		again_print();
		pools_print();
	}
	if (world.has_locks)
		locks_print();
	if (world.log) {
		calls_print();
		printf("# %lu times somebody began to lead\n", elect_led());
	}
}

struct plan nodes_plan(uint32_t n)
{
	return (struct plan){.n_nodes = n,
			     .is_calm = true,
			     .snapshot_entries = 8192,
			     .trailing_entries = 1024,
			     .segment_bytes = 1 << 20,
			     .settings = {.vnodes = 4096,
					  .claims = RING_CLAIMS_ANY,
					  .lease_ms = 1500,
					  .calm_ms = 500,
					  .max_attempts = 5,
					  .keep_s = 604800}};
}

static struct plan fleet_plan(void)
{
	struct plan p = nodes_plan(fleet);

	p.faults_us = 20 * SECOND;
	p.families = 1u << FAMILY_KILL | 1u << FAMILY_POWER |
		     1u << FAMILY_STOP | 1u << FAMILY_CUT;
	p.op_timeout_ms = 5000;
	/* A thousand logs must fit in memory. */
	p.snapshot_entries = 256;
	p.trailing_entries = 64;
	p.segment_bytes = 1 << 16;
	p.n_names = 40;
	p.think_us = 20000;
	p.fault_us = 500000;
	return p;
}

static void run_and_heal(void)
{
	if (world.reuses_names)
		reuse_run();
	else if (world.has_queues)
		users_begin();
	world_run(world.plan.faults_us);
	faults_heal();
	converge();
	world_run(world.sim.now_us + SETTLE_US);
	converge();
	probe_all();
	if (world.has_queues && !world.reuses_names)
		users_end();
	converge();
}

/* Run a seed in a process of its own, and write the hash to fd. */
static void run_seed(uint64_t seed, int fd)
{
	signal(SIGABRT, on_abort);
	signal(SIGSEGV, on_abort);
	const struct plan plan = fleet_plan();

	world_init(seed, fleet > 0 ? &plan : NULL);
	if (only != 0)
		world.plan.families = only;
	faults_begin();
	if (world.checks_liveness)
		live_run();
	else
		run_and_heal();
	print_end();
	fflush(stdout);
	uint64_t hash = world.hash ^ world.sim.hash;

	world_finish();
	if (write(fd, &hash, sizeof(hash)) != sizeof(hash))
		exit(1);
}

static void remove_dir(void)
{
	remove_tree(world.dir);
}

/* Use /dev/shm if it exists, as nothing needs to last. */
bool nodes_make_dir(void)
{
	const char *tmp = getenv("TMPDIR");

	if (world.dir[0] == '\0' && atexit(remove_dir) != 0)
		abort();
	if (tmp == NULL)
		tmp = access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp";
	snprintf(world.dir, sizeof(world.dir), "%.200s/ringfs-sim-XXXXXX", tmp);
	if (mkdtemp(world.dir) != NULL)
		return true;
	perror(world.dir);
	return false;
}

/* 0, or the exit status. */
static int try_seed(uint64_t seed, uint64_t *hash)
{
	int fds[2], status = 1;

	if (!nodes_make_dir() || pipe(fds) != 0)
		return 1;
	fflush(stdout);
	pid_t pid = fork();

	if (pid == 0) {
		close(fds[0]);
		run_seed(seed, fds[1]);
		exit(0);
	}
	close(fds[1]);
	if (read(fds[0], hash, sizeof(*hash)) != sizeof(*hash))
		*hash = 0;
	close(fds[0]);
	if (waitpid(pid, &status, 0) != pid)
		status = 1;
	remove_tree(world.dir);
	return status;
}

static int try_seeds(uint64_t first, uint64_t last, bool twice, int n_options,
		     char **options)
{
	for (uint64_t seed = first; seed <= last; seed++) {
		uint64_t hash, again;
		char digits[24];

		snprintf(digits, sizeof(digits), "%llu",
			 (unsigned long long)seed);
		replay_set("nodes --log", n_options, options, digits);
		if (try_seed(seed, &hash) != 0)
			return 1;
		if (!twice)
			continue;
		if (try_seed(seed, &again) != 0)
			return 1;
		if (hash == again)
			continue;
		fprintf(stderr, "seed %llu: two runs, two traces\n",
			(unsigned long long)seed);
		return 1;
	}
	return 0;
}

static unsigned find_name(const char *name, size_t len,
			  const char *const *names, unsigned n)
{
	for (unsigned i = 0; i < n; i++)
		if (names[i] != NULL && strlen(names[i]) == len &&
		    strncmp(names[i], name, len) == 0)
			return i;
	return n;
}

bool nodes_plant(const char *name)
{
	world.planted = name != NULL ? find_name(name, strlen(name),
						 planted_names, PLANTED_N)
				     : PLANTED_N;
	return world.planted != PLANTED_N;
}

static bool set_only(const char *list)
{
	while (*list != '\0') {
		size_t len = strcspn(list, ",");
		unsigned f = find_name(list, len, family_names, FAMILY_N);

		if (f == FAMILY_N)
			return false;
		only |= 1u << f;
		list += len + (list[len] == ',');
	}
	return only != 0;
}

static int usage(void)
{
	fputs("usage: sim nodes [--log] [--twice] [--break NAME] "
	      "[--only FAMILY,...] [--fleet N] [--queues | --reuse | --live "
	      "[--lasting FAULT]] "
	      "[--grace] [--locks] [--elastic] [--slow] [--leases] "
	      "SEED[-SEED]...\n",
	      stderr);
	return 64;
}

/* Start again without address randomization. Addresses would otherwise differ
 * between runs, and the library sends some uninitialized bytes. */
static void begin_anew(char **argv)
{
	int old = personality(0xffffffff);

	if (old >= 0 && !(old & ADDR_NO_RANDOMIZE) &&
	    personality((unsigned long)old | ADDR_NO_RANDOMIZE) >= 0)
		execv("/proc/self/exe", argv - 1); /* else go on as it is */
}

int nodes_main(int argc, char **argv)
{
	bool twice = false;
	int i = 1;

	for (; i < argc && argv[i][0] == '-'; i++) {
		if (strcmp(argv[i], "--log") == 0)
			world.log = true;
		else if (strcmp(argv[i], "--twice") == 0)
			twice = true;
		else if (strcmp(argv[i], "--queues") == 0)
			world.has_queues = true;
		else if (strcmp(argv[i], "--elastic") == 0)
			world.is_elastic = true;
		else if (strcmp(argv[i], "--locks") == 0)
			world.has_locks = true;
		else if (strcmp(argv[i], "--leases") == 0)
			world.changes_lease = true;
		else if (strcmp(argv[i], "--slow") == 0)
			world.is_slow = true;
		else if (strcmp(argv[i], "--grace") == 0)
			world.grace_ms = GRACE_MS;
		else if (strcmp(argv[i], "--reuse") == 0)
			world.has_queues = world.reuses_names = true;
		else if (strcmp(argv[i], "--live") == 0)
			world.has_queues = world.checks_liveness = true;
		else if (strcmp(argv[i], "--lasting") == 0 &&
			 minority_select(argv[i + 1]))
			i++;
		else if (strcmp(argv[i], "--break") == 0 &&
			 nodes_plant(argv[i + 1]))
			i++;
		else if (strcmp(argv[i], "--only") == 0 && i + 1 < argc &&
			 set_only(argv[i + 1]))
			i++;
		else if (strcmp(argv[i], "--fleet") == 0 && i + 1 < argc)
			fleet = (uint32_t)strtoul(argv[++i], NULL, 10);
		else
			return usage();
	}
	if (i == argc || fleet > NODES_MAX ||
	    (only >> FAMILY_UPGRADE != 0 && !world.has_queues))
		return usage();
	begin_anew(argv);
	setvbuf(stdout, NULL, _IOLBF, 0);
	for (int n_options = i - 1; i < argc; i++) {
		char *end;
		uint64_t first = strtoull(argv[i], &end, 0);
		uint64_t last =
			*end == '-' ? strtoull(end + 1, &end, 0) : first;

		if (*end != '\0')
			return usage();
		if (try_seeds(first, last, twice, n_options, argv + 1) != 0)
			return 1;
	}
	return 0;
}
