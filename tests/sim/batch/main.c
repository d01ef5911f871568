/* SPDX-License-Identifier: MIT */
/* sim batch [--trace] [--break BUG] SEED[-SEED]
 *
 * Each seed runs one batch through random faults. Its user repeats the command
 * until it finishes, and at times forgets --resume. Exits with 1 at the first failed
 * check (world.h). */
#include "tests/sim/batch/main.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sysexits.h>

#include "tests/sim/batch/world.h"
#include "tests/sim/replay.h"

#define FAULTS_MS 120000 /* faults begin only before this time */
#define END_MS	  1800000

struct batch_world bw;
struct batch_totals batch_totals;

static struct {
	bool has_caller;
	uint64_t start_ms; /* of the next one */
	size_t n_hosts;	   /* on its command line */
} user;

__attribute__((format(printf, 1, 0))) static void print_line(const char *format,
							     va_list args)
{
	printf("[%7.1f] ", (double)bw.now_ms / 1000);
	vprintf(format, args);
	putchar('\n');
}

void bw_trace(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	if (bw.is_traced)
		print_line(format, args);
	va_end(args);
}

void bw_fail(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	print_line(format, args);
	va_end(args);
	exit(1);
}

static void end_caller(void)
{
	if (!user.has_caller)
		return;
	sim_caller_finish();
	user.has_caller = false;
	user.start_ms = bw.now_ms + bw_below(20000);
	user.n_hosts = bw.n_hosts;
}

/* ---- Faults ---- */

/* One host may die for good, if the cluster can do without it. */
static bool may_die(const struct host *h)
{
	int n_left = 0;

	if (h->cluster == NULL)
		return false;
	for (const struct host *o = bw.hosts; o < bw.hosts + bw.n_hosts; o++) {
		if (o->off_ms == FOREVER)
			return false;
		n_left += o != h && o->cluster == h->cluster &&
			  (h->cluster->voters & o->bit) != 0;
	}
	return 2 * n_left > __builtin_popcount(h->cluster->voters);
}

static void cut(struct host *h, unsigned ms)
{
	bw_trace("FAULT: %s has no network for %u ms", h->name, ms);
	h->cut_ms = bw.now_ms + ms;
}

static void power_off(struct host *h, unsigned ms)
{
	bool is_final = may_die(h) && bw_below(2) == 0;

	if (h->off_ms > bw.now_ms)
		return;
	bw_trace("FAULT: %s %s", h->name, is_final ? "dies" : "reboots");
	host_lose_power(h, is_final ? FOREVER : bw.now_ms + ms);
	sim_caller_lose_link(h);
}

static void inject_fault(void)
{
	struct host *h = &bw.hosts[bw_below(bw.n_hosts)];
	unsigned ms = bw_below(bw_below(4) == 0 ? 90000 : 25000);

	bw.has_fault = true;
	switch (bw_below(8)) {
	case 0:
		for (size_t i = 0; i < bw.n_hosts; i++)
			cut(&bw.hosts[i], ms);
		break;
	case 1:
		power_off(h, ms);
		break;
	case 2:
		bw_trace("FAULT: any reader on %s is killed", h->name);
		sim_reader_exit(h, 128 + SIGKILL);
		break;
	case 3:
		bw_trace("FAULT: ssh to %s is killed", h->name);
		sim_caller_lose_link(h);
		break;
	case 4:
		bw_trace("FAULT: the caller is killed");
		end_caller();
		break;
	case 5:
		bw_trace("FAULT: ^C");
		if (user.has_caller)
			sim_caller_interrupt();
		break;
	default:
		cut(h, ms);
	}
}

/* ---- A batch ---- */

static void check_output(int status)
{
	bool has_bad = false;

	for (size_t i = 0; i < N_ITEMS; i++) {
		has_bad |= bw.items[i].is_bad;
		if (!bw.items[i].is_printed)
			bw_fail("map has finished, but item %zu was not "
				"printed",
				i);
	}
	if (status != has_bad)
		bw_fail("the status %d is wrong", status);
}

/* Return whether the batch has finished. */
static bool tick_user(void)
{
	if (!user.has_caller && bw.now_ms >= user.start_ms) {
		user.has_caller = true;
		bw.resumes = bw_below(3) != 0;
		sim_caller_start(user.n_hosts);
	}
	int status = user.has_caller ? sim_caller_tick() : -1;

	if (status < 0)
		return false;
	bw_trace("map exits with %d", status);
	if (status <= 1)
		check_output(status);
	end_caller();
	return status <= 1;
}

static void run_seed(uint64_t seed)
{
	bw = (struct batch_world){.seed = seed,
				  .random = {seed},
				  .planted = bw.planted,
				  .is_traced = bw.is_traced};
	bw.n_hosts = 1 + bw_below(N_HOSTS_MAX);
	for (unsigned i = 0; i < N_HOSTS_MAX; i++)
		bw.hosts[i] = (struct host){.name = {'n', (char)('1' + i)},
					    .bit = 1U << i};
	for (size_t i = 0; i < N_ITEMS; i++)
		bw.items[i].is_bad = bw_below(N_ITEMS) == 0;
	bw.ready_ms = bw_below(TOLERANCE_MS);
	user.start_ms = 0;
	user.n_hosts = bw_below(3) == 0 ? 1 + bw_below(bw.n_hosts) : bw.n_hosts;
	unsigned fault_ticks = 20 + bw_below(100);

	while (!tick_user()) {
		bw.now_ms += TICK_MS;
		if (bw.now_ms > END_MS)
			bw_fail("the batch does not finish");
		if (bw.now_ms < FAULTS_MS && bw_below(fault_ticks) == 0)
			inject_fault();
		hosts_tick();
		sim_reader_tick();
	}
}

static bool plant(const char *name)
{
	static const char *const names[N_PLANTED] = {
		"none",	   "forgetful", "splice",     "early",
		"hasty",   "patient",	"usurper",    "rash",
		"runaway", "unchecked", "unconfirmed"};

	for (bw.planted = 0; bw.planted < N_PLANTED; bw.planted++)
		if (strcmp(name, names[bw.planted]) == 0)
			return true;
	return false;
}

static int usage(void)
{
	fputs("usage: sim batch [--trace] [--break BUG] SEED[-SEED]\n", stderr);
	return EX_USAGE;
}

int batch_main(int argc, char **argv)
{
	const struct batch_totals *t = &batch_totals;
	char *rest = NULL;

	for (int i = 1; i < argc - 1; i++) {
		if (strcmp(argv[i], "--trace") == 0)
			bw.is_traced = true;
		else if (strcmp(argv[i], "--break") != 0 || !plant(argv[++i]))
			return usage();
	}
	uint64_t first = strtoull(argv[argc - 1], &rest, 10);
	uint64_t last = *rest == '-' ? strtoull(rest + 1, &rest, 10) : first;

	if (*rest != '\0' || last < first)
		return usage();
	for (uint64_t seed = first; seed <= last; seed++) {
		char digits[24];

		(void)snprintf(digits, sizeof(digits), "%" PRIu64, seed);
		replay_set("batch --trace", argc - 2, argv + 1, digits);
		run_seed(seed);
	}
	printf("# %u callers, %u readers, %u torn results, %u deferred "
	       "fetches, %u lost outputs, %u repeated runs, %u blind starts, "
	       "%u closed queues, %u starts without failover, %u refusals\n",
	       t->n_callers, t->n_readers, t->n_torn, t->n_deferred, t->n_lost,
	       t->n_repeats, t->n_blind, t->n_closed, t->n_without_failover,
	       t->n_refusals);
	return 0;
}
