/* SPDX-License-Identifier: MIT */
/* The herald's queue: which records are merged, their order, and that each
 * event comes exactly once whatever happens to the child. */
#include "fs/herald/queue.h"

#include <errno.h>
#include <string.h>

#include "fs/herald/wire.h"
#include "tests/unit/check.h"

enum {
	DIR_A = 0,
	DIR_B = 3
};

/* Send the next record of dir, which must be this one. */
static uint64_t next_is(struct herald_queue *q, unsigned dir, const char *name,
			enum herald_what what)
{
	struct herald_item item;

	check(herald_queue_next(q, dir, &item), "want %s, got nothing", name);
	check(strcmp(item.name, name) == 0, "want %s, got %s", name, item.name);
	check_int(item.what, what);
	return item.seq;
}

static void next_is_none(struct herald_queue *q, unsigned dir)
{
	struct herald_item item;

	check(!herald_queue_next(q, dir, &item), "got %s", item.name);
}

/* Post each of whats (letters C, D, M) for one name; then exactly the records
 * in want must be sent. */
static void merges(const char *whats, const char *want)
{
	static const char letters[] = "CDM";
	struct herald_queue q;

	herald_queue_init(&q, 0);
	for (; *whats != '\0'; whats++)
		herald_queue_post(
			&q, DIR_A, "k",
			(enum herald_what)(strchr(letters, *whats) - letters));
	for (; *want != '\0'; want++) {
		enum herald_what what =
			(enum herald_what)(strchr(letters, *want) - letters);
		uint64_t seq = next_is(&q, DIR_A, "k", what);

		next_is_none(&q, DIR_A);
		check_int(herald_queue_done(&q, DIR_A, seq, 0), 0);
	}
	next_is_none(&q, DIR_A);
	check_int(q.n_waiting + q.n_flight, 0);
	herald_queue_finish(&q);
}

static void test_merging(void)
{
	merges("C", "C");
	merges("CD", "");
	merges("CMM", "C");
	merges("MM", "M");
	merges("MD", "D");
	merges("DM", "D");
	merges("DC", "DC");
	merges("DCM", "DC");
	merges("DCD", "D");
	merges("DCDCDC", "DC");
	merges("CDC", "C");
	ok("waiting records for one name are merged");
}

static void test_repeat(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "k", HERALD_CREATE);
	herald_queue_set_known(&q, DIR_A, "k");
	herald_queue_post(&q, DIR_A, "k", HERALD_DELETE);
	next_is(&q, DIR_A, "k", HERALD_DELETE);
	herald_queue_finish(&q);
	ok("a repeated CREATE does not cancel the next DELETE");
}

static void test_begun(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "k", HERALD_CREATE);
	uint64_t seq = next_is(&q, DIR_A, "k", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "k", HERALD_DELETE);
	herald_queue_post(&q, DIR_A, "l", HERALD_CREATE);
	check(herald_queue_expects(&q, DIR_A, "k", HERALD_CREATE), "begun");
	check(!herald_queue_expects(&q, DIR_A, "k", HERALD_DELETE), "waits");
	check(!herald_queue_expects(&q, DIR_A, "l", HERALD_CREATE), "waits");
	check(!herald_queue_expects(&q, DIR_B, "k", HERALD_CREATE), "other");
	next_is_none(&q, DIR_A);
	herald_queue_granted(&q, DIR_A, "k", HERALD_CREATE);
	check(!herald_queue_expects(&q, DIR_A, "k", HERALD_CREATE), "granted");
	check_int(herald_queue_done(&q, DIR_A, seq, 0), 0);
	next_is(&q, DIR_A, "k", HERALD_DELETE);
	next_is(&q, DIR_A, "l", HERALD_CREATE);
	herald_queue_finish(&q);
	ok("a record that was begun is not cancelled, and later ones wait");
}

static void test_settle(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "a", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "b", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "c", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "d", HERALD_CREATE);
	next_is(&q, DIR_A, "a", HERALD_CREATE);
	next_is(&q, DIR_A, "b", HERALD_CREATE);
	next_is(&q, DIR_A, "c", HERALD_CREATE);
	herald_queue_granted(&q, DIR_A, "a", HERALD_CREATE);
	herald_queue_settle(&q);
	check_int(q.announced, 1);
	check(!herald_queue_expects(&q, DIR_A, "b", HERALD_CREATE), "settled");
	next_is(&q, DIR_A, "b", HERALD_CREATE);
	next_is(&q, DIR_A, "c", HERALD_CREATE);
	next_is(&q, DIR_A, "d", HERALD_CREATE);
	herald_queue_finish(&q);
	ok("a dead child's records are announced if granted, else sent again");
}

static void test_errors(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "a", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "b", HERALD_CREATE);
	for (int i = 0; i < HERALD_TRIES; i++) {
		uint64_t seq = next_is(&q, DIR_A, "a", HERALD_CREATE);

		check_int(herald_queue_done(&q, DIR_A, seq + 1, 0), -EPROTO);
		check_int(herald_queue_done(&q, DIR_B, seq, 0), -EPROTO);
		check_int(herald_queue_done(&q, HERALD_DIRS, seq, 0), -EPROTO);
		check_int(herald_queue_done(&q, DIR_A, seq, EEXIST), 0);
	}
	check_int(q.failed, 1);
	for (int i = 0; i < 2 * HERALD_TRIES; i++) {
		uint64_t seq = next_is(&q, DIR_A, "b", HERALD_CREATE);

		check_int(herald_queue_done(&q, DIR_A, seq, ENOTCONN), 0);
	}
	check_int(q.failed, 1);
	check_int(q.n_waiting, 1);
	herald_queue_finish(&q);
	ok("a record is dropped after 3 errors, but not because the mount is "
	   "missing");
}

static void test_blocked(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "q/a", HERALD_DELETE);
	for (int i = 0; i < 2 * HERALD_TRIES; i++) {
		herald_queue_resume(&q);
		uint64_t seq = next_is(&q, DIR_A, "q/a", HERALD_DELETE);

		check_int(herald_queue_done(&q, DIR_A, seq, EROFS), 0);
		herald_queue_post(&q, DIR_A, "q/a", HERALD_CREATE);
		herald_queue_post(&q, DIR_A, "b", HERALD_MODIFY);
		seq = next_is(&q, DIR_A, "b", HERALD_MODIFY);
		check_int(herald_queue_done(&q, DIR_A, seq, 0), 0);
		next_is_none(&q, DIR_A);
	}
	ok("a blocked record is kept, and does not hold up other names");

	herald_queue_resume(&q);
	uint64_t seq = next_is(&q, DIR_A, "q/a", HERALD_DELETE);

	check_int(herald_queue_done(&q, DIR_A, seq, 0), 0);
	seq = next_is(&q, DIR_A, "q/a", HERALD_CREATE);
	check(herald_queue_is_blocked(&q), "during a retry");
	check_int(herald_queue_done(&q, DIR_A, seq, EXDEV), 0);
	herald_queue_forget_below(&q, DIR_A, "q");
	herald_queue_sweep(&q);
	check(!herald_queue_is_blocked(&q), "after the queue's removal");
	check_int(q.n_waiting + q.n_flight + q.failed, 0);
	herald_queue_finish(&q);
	ok("blocked records keep their order, and go with their queue");
}

static void test_outdated(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "a", HERALD_CREATE);
	uint64_t seq = next_is(&q, DIR_A, "a", HERALD_CREATE);
	herald_queue_refused(&q, DIR_A, "a", HERALD_CREATE);
	check_int(herald_queue_done(&q, DIR_A, seq, ENOENT), 0);
	next_is_none(&q, DIR_A);
	check_int(q.failed + q.announced, 0);
	ok("a record that the tree has refused is not repeated");

	herald_queue_post(&q, DIR_A, "b", HERALD_DELETE);
	seq = next_is(&q, DIR_A, "b", HERALD_DELETE);
	herald_queue_post(&q, DIR_A, "b", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "c", HERALD_DELETE);
	herald_queue_post(&q, DIR_A, "c", HERALD_CREATE);
	herald_queue_forget(&q, DIR_A, "b");
	herald_queue_forget(&q, DIR_A, "c");
	herald_queue_forget(&q, DIR_A, "d");
	check_int(q.n_waiting, 0);
	check_int(herald_queue_done(&q, DIR_A, seq, 0), 0);
	next_is_none(&q, DIR_A);
	herald_queue_finish(&q);
	ok("waiting records for a name can be dropped, but not those under "
	   "way");
}

/* The name comes back while a record for what is in flight, and goes again after
 * the tree has answered. Return whether a DELETE follows. */
static bool is_deleted_after(enum herald_what what, bool is_granted)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "k", what);
	uint64_t seq = next_is(&q, DIR_A, "k", what);
	herald_queue_post(&q, DIR_A, "k", HERALD_CREATE);
	if (is_granted)
		herald_queue_granted(&q, DIR_A, "k", what);
	else
		herald_queue_refused(&q, DIR_A, "k", what);
	check_int(herald_queue_done(&q, DIR_A, seq, is_granted ? 0 : ENOENT),
		  0);
	herald_queue_post(&q, DIR_A, "k", HERALD_DELETE);
	bool is_deleted = q.n_waiting > 0;

	if (is_deleted)
		next_is(&q, DIR_A, "k", HERALD_DELETE);
	check_int(q.n_waiting, 0);
	herald_queue_finish(&q);
	return is_deleted;
}

static void test_known(void)
{
	check(is_deleted_after(HERALD_DELETE, false), "no DELETE was raised");
	check(!is_deleted_after(HERALD_DELETE, true), "one DELETE is enough");
	/* Here a caller has removed the name in between, with its own event. */
	check(is_deleted_after(HERALD_CREATE, true), "a CREATE was raised");
	ok("a DELETE cancels no CREATE of a name that watchers still know");
}

/* The child skips a record if its operation fails before it reaches us. */
static void test_skipped(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, "a", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "b", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "c", HERALD_CREATE);
	uint64_t seq = next_is(&q, DIR_A, "a", HERALD_CREATE);
	next_is(&q, DIR_A, "b", HERALD_CREATE);
	next_is(&q, DIR_A, "c", HERALD_CREATE);
	check(herald_queue_expects(&q, DIR_A, "b", HERALD_CREATE), "b");
	herald_queue_granted(&q, DIR_A, "b", HERALD_CREATE);
	check(herald_queue_expects(&q, DIR_A, "a", HERALD_CREATE), "a");
	check(herald_queue_expects(&q, DIR_A, "c", HERALD_CREATE), "c");
	check_int(herald_queue_done(&q, DIR_A, seq, EINTR), 0);
	herald_queue_granted(&q, DIR_A, "c", HERALD_CREATE);
	herald_queue_settle(&q);
	check_int(q.announced, 2);
	next_is(&q, DIR_A, "a", HERALD_CREATE);
	herald_queue_finish(&q);
	ok("a record that the child skips does not hold up the next ones");
}

static void test_bounds(void)
{
	struct herald_queue q;
	struct herald_item item;
	char name[16];

	herald_queue_init(&q, 1U << DIR_B);
	for (int i = 0; i < HERALD_BEST_EFFORT_MAX + 10; i++) {
		snprintf(name, sizeof(name), "%d", i);
		herald_queue_post(&q, DIR_A, name, HERALD_CREATE);
		herald_queue_post(&q, DIR_B, name, HERALD_CREATE);
	}
	check_int(q.dropped, 10);
	check_int(q.dirs[DIR_A].n_waiting, HERALD_BEST_EFFORT_MAX + 10);
	check_int(q.dirs[DIR_B].n_waiting, HERALD_BEST_EFFORT_MAX);
	for (int i = 0; i < HERALD_WINDOW; i++)
		check(herald_queue_next(&q, DIR_A, &item), "%d", i);
	next_is_none(&q, DIR_A);
	check(herald_queue_next(&q, DIR_B, &item), "its own window");
	herald_queue_finish(&q);
	ok("only best-effort directories drop records, above 65,536; each has "
	   "its own window");
}

enum {
	NAMES = 12
};

/* The file of a name in the tree, and in the belief of a watcher. */
struct name {
	char text[4];
	bool exists, believed;
};

static struct name names[NAMES];
static uint64_t flight[HERALD_WINDOW];
static struct herald_item items[HERALD_WINDOW];
static bool granted[HERALD_WINDOW];
static size_t n_done, n_sent; /* indexes into flight */

static void watcher_hears(const struct herald_item *item)
{
	struct name *n = &names[item->name[1] - 'a'];

	if (item->what == HERALD_MODIFY)
		return;
	check(n->believed == (item->what == HERALD_DELETE), "%s twice",
	      n->text);
	n->believed = item->what == HERALD_CREATE;
}

/* The child does its oldest pending operation. */
static void child_works(struct herald_queue *q)
{
	for (size_t i = n_done; i < n_sent; i++) {
		if (granted[i])
			continue;
		check(herald_queue_expects(q, DIR_A, items[i].name,
					   items[i].what),
		      "%s", items[i].name);
		watcher_hears(&items[i]);
		herald_queue_granted(q, DIR_A, items[i].name, items[i].what);
		granted[i] = true;
		return;
	}
}

static void child_reports(struct herald_queue *q)
{
	if (n_done == n_sent || !granted[n_done])
		return;
	check_int(herald_queue_done(q, DIR_A, flight[n_done], 0), 0);
	n_done++;
}

static void send_some(struct herald_queue *q)
{
	if (n_done == n_sent)
		n_done = n_sent = 0;
	while (n_sent < HERALD_WINDOW &&
	       herald_queue_next(q, DIR_A, &items[n_sent])) {
		flight[n_sent] = items[n_sent].seq;
		granted[n_sent++] = false;
	}
}

static void step(struct herald_queue *q, uint64_t *seed)
{
	struct name *n = &names[check_random(seed) % NAMES];

	switch (check_random(seed) % 16) {
	case 0: /* the child dies */
		herald_queue_settle(q);
		n_done = n_sent = 0;
		break;
	case 1:
	case 2:
		if (n->exists)
			herald_queue_post(q, DIR_A, n->text, HERALD_MODIFY);
		break;
	case 3:
	case 4:
	case 5:
	case 6:
		n->exists = !n->exists;
		herald_queue_post(q, DIR_A, n->text,
				  n->exists ? HERALD_CREATE : HERALD_DELETE);
		break;
	case 7:
	case 8:
		send_some(q);
		break;
	case 9:
	case 10:
	case 11:
		child_reports(q);
		break;
	default:
		child_works(q);
	}
}

static void test_random(uint64_t seed)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	for (int i = 0; i < NAMES; i++)
		snprintf(names[i].text, sizeof(names[i].text), "k%c", 'a' + i);
	for (int i = 0; i < 1000000; i++) {
		step(&q, &seed);
		check(q.n_waiting + q.n_flight <= 3 * NAMES, "%zu wait",
		      q.n_waiting);
	}
	while (q.n_waiting + q.n_flight > 0) {
		send_some(&q);
		child_works(&q);
		child_reports(&q);
	}
	for (int i = 0; i < NAMES; i++)
		check_int(names[i].believed, names[i].exists);
	herald_queue_finish(&q);
	ok("a watcher gets each change once and in order, whenever the child "
	   "dies");
}

/* A claim that is finished at once need not be announced, but in other
 * directories it must be. */
static void test_delay(void)
{
	struct herald_queue q;

	herald_queue_init(&q, 0);
	q.delayed = 1u << DIR_A;
	herald_queue_post(&q, DIR_A, "short", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "long", HERALD_CREATE);
	herald_queue_post(&q, DIR_B, "offer", HERALD_CREATE);
	next_is_none(&q, DIR_A);
	next_is(&q, DIR_B, "offer", HERALD_CREATE);
	check(herald_queue_ripen(&q), "some have waited for less than a tick");
	next_is_none(&q, DIR_A);
	herald_queue_post(&q, DIR_A, "short", HERALD_DELETE);
	herald_queue_post(&q, DIR_A, "late", HERALD_CREATE);
	check(herald_queue_ripen(&q), "one has come since");
	next_is(&q, DIR_A, "long", HERALD_CREATE);
	next_is_none(&q, DIR_A);
	check(!herald_queue_ripen(&q), "all are ripe");
	next_is(&q, DIR_A, "late", HERALD_CREATE);
	herald_queue_finish(&q);
	ok("in delayed directories, files that exist for only some ms are not "
	   "announced");
}

/* Send all that may go: so many records of each directory. */
static void fills(struct herald_queue *q, size_t a, size_t b)
{
	size_t before_a = q->dirs[DIR_A].n_flight;
	size_t before_b = q->dirs[DIR_B].n_flight;
	struct herald_packet out = {0};

	while (herald_queue_fill(q, &out))
		out.len = 0;
	check_int(q->dirs[DIR_A].n_flight - before_a, a);
	check_int(q->dirs[DIR_B].n_flight - before_b, b);
}

/* All claims of a batch are announced in owned/ before those in keys/. */
static void test_order(void)
{
	struct herald_queue q;
	char name[16];

	herald_queue_init(&q, 1u << DIR_A);
	for (int i = 0; i < HERALD_WINDOW + 10; i++) {
		snprintf(name, sizeof(name), "%d", i);
		herald_queue_post(&q, DIR_A, name, HERALD_CREATE);
		herald_queue_post(&q, DIR_B, name, HERALD_CREATE);
	}
	fills(&q, 0, HERALD_WINDOW);
	for (uint64_t i = 0; i < 10; i++)
		check_int(herald_queue_done(&q, DIR_B, 2 + 2 * i, 0), 0);
	fills(&q, 0, 10);
	check_int(herald_queue_done(&q, DIR_B, 22, 0), 0);
	fills(&q, HERALD_WINDOW, 0);
	herald_queue_finish(&q);
	ok("best-effort directories wait while another one has a burst");
}

static void test_queues(void)
{
	char path[HERALD_PATH_SIZE] = "";
	struct herald_packet packet = {0};
	struct herald_queue q;

	memset(path, 'x', sizeof(path) - 1);
	path[HERALD_NAME_MAX] = '/';
	herald_queue_init(&q, 0);
	herald_queue_post(&q, DIR_A, path, HERALD_DELETE);
	check(herald_queue_fill(&q, &packet), "nothing is sent");
	check_int(packet.len, 1 + HERALD_RECORD_SIZE);
	check_int(packet.data[2], HERALD_DELETE | HERALD_IN_QUEUE);
	check_int(herald_queue_done(&q, DIR_A, q.last_seq, ENOENT), 0);
	check_int(q.n_waiting + q.n_flight + q.failed, 0);
	herald_queue_finish(&q);
	ok("the longest record of a queue fits, and ends with its queue");
}

static void test_removed_queue(void)
{
	struct herald_queue q;
	char name[32];

	herald_queue_init(&q, 0);
	for (int i = 0; i < 2 * HERALD_SWEEP_MAX; i++) {
		snprintf(name, sizeof(name), "q/%d", i);
		herald_queue_post(&q, DIR_A, name, HERALD_CREATE);
	}
	next_is(&q, DIR_A, "q/0", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "q", HERALD_CREATE);
	herald_queue_post(&q, DIR_A, "qq/1", HERALD_CREATE);
	herald_queue_forget_below(&q, DIR_A, "q");
	next_is_none(&q, DIR_A);
	herald_queue_post(&q, DIR_A, "q/1", HERALD_CREATE);
	check(herald_queue_sweep(&q), "all went at once");
	check_int(q.n_waiting, HERALD_SWEEP_MAX + 2);
	herald_queue_settle(&q);
	while (herald_queue_sweep(&q))
		;
	next_is(&q, DIR_A, "q", HERALD_CREATE);
	next_is(&q, DIR_A, "qq/1", HERALD_CREATE);
	next_is(&q, DIR_A, "q/1", HERALD_CREATE);
	check_int(q.n_waiting, 0);
	herald_queue_finish(&q);
	ok("a removed queue's records go in slices, and its successor's stay");
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv);

	test_merging();
	test_repeat();
	test_begun();
	test_settle();
	test_errors();
	test_blocked();
	test_outdated();
	test_known();
	test_skipped();
	test_bounds();
	test_delay();
	test_order();
	test_queues();
	test_removed_queue();
	test_random(seed);
	return 0;
}
