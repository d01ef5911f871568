/* SPDX-License-Identifier: MIT */
/* What nodes may send only from some feature level on. trace_test cannot see these
 * gates, because they are outside the state machine. Each test runs at levels 5 to 7. */
#include <sys/statvfs.h>

#include "ring/queues.h"
#include "ring/run.h"

#define ZONE "the-only-zone"

static int open_in_zone(const struct ring_config *config, uint64_t now_ms,
			struct ring **out, char *errmsg)
{
	struct ring_config changed = *config;

	changed.voting = (struct ring_voting){.zone = ZONE};
	changed.restart_grace_ms = 10000;
	return ring_open(&changed, now_ms, out, errmsg);
}

#define ring_open open_in_zone
#include "tests/unit/node/cluster_rig.h"

static unsigned free_mib = 1000;

/* This replaces the function of the C library. */
int statvfs(const char *path, struct statvfs *out)
{
	(void)path;
	*out = (struct statvfs){.f_frsize = 1 << 20, .f_bavail = free_mib};
	return 0;
}

static bool has_level_7(void)
{
	return known_level >= RING_LEVEL_1_5;
}

static bool is_in_transit(const void *bytes, size_t len)
{
	for (int i = 0; i < 3 * 3 * 2; i++)
		for (const struct packet *p = lanes[i / 6][i / 2 % 3][i % 2];
		     p != NULL; p = p->next)
			if (memmem(p->bytes, p->len, bytes, len) != NULL)
				return true;
	return false;
}

/* Run for two seconds, and return whether any message has contained these bytes. */
static bool is_sent(const void *bytes, size_t len)
{
	uint64_t end_ms = now_ms() + 2000;
	bool is_seen = false;

	for (delay_least_ms = 2; now_ms() < end_ms; turn())
		is_seen |= is_in_transit(bytes, len);
	return is_seen;
}

static void test_zone(void)
{
	start_host(2);
	check_int(is_sent(ZONE, strlen(ZONE)), has_level_7());
	ok("level %u: a node's zone is sent only from level 7 on", known_level);
}

static void test_clean_stop(void)
{
	/* The flags, the host and the name of an UP item (entry.c). */
	struct buf up = {0};
	struct host *h = &hosts[follower()];

	buf_u8(&up, 128 | 4);
	buf_put(&up, (uint8_t[RING_HOST_SIZE]){0}, RING_HOST_SIZE);
	buf_u16(&up, (uint16_t)strlen(h->name));
	buf_put(&up, h->name, strlen(h->name));
	kill_host(h->index);
	ring_mark_stopped(h->obituary);
	check_int(ring_obituary(hosts[leader()].ring, now_ms(), h->obituary,
				h->obituary_len),
		  0);
	start_host(h->index);
	check_int(is_sent(up.base, up.len), has_level_7());
	check(is_ready(h->index), "the node is up again");
	free(up.base);
	ok("level %u: recording a clean stop depends on the level",
	   known_level);
}

static void test_watcher(void)
{
	struct ring *r = hosts[0].ring;

	check_int(ask(0, RING_MAKE_QUEUE, "q"), 0);
	const struct ring_queue *q = ring_queue(r, "q");
	uint64_t index = status_of(0).index;

	ring_count_watcher(r, now_ms(), q->id, 1);
	run_for(100);
	ring_count_watcher(r, now_ms(), q->id, -1);
	run_for(1000);
	check(status_of(0).index == index, "a listing causes no entry");
	ring_count_watcher(r, now_ms(), q->id, 1);
	run_for(1000);
	check_int(q->n_watching, has_level_7());
	check_int(status_of(0).index, index + has_level_7());
	ok("level %u: counting the watchers of recover/ depends on the level",
	   known_level);
}

static void test_unsupervised(void)
{
	check_int(ask(0, RING_MAKE_QUEUE, "plain"), 0);
	const struct ring_queue *q = ring_queue(hosts[0].ring, "plain");
	struct asked a = {
		.op = {.type = RING_NEXT,
		       .name = "next",
		       .args = {.queue = q->id, .is_unsupervised = 1}}};
	uint64_t index = status_of(0).index;

	submit(0, &a);
	run_for(500);
	check_int(q->n_idle, 1);
	check_int(status_of(0).index, index + 1);
	ring_abandon(hosts[0].ring, &a.req);
	wait_until(5, a.done, "an answer");
	ok("level %u: an unsupervised worker's demand takes one log entry",
	   known_level);
}

static void set_free(unsigned mib)
{
	free_mib = mib;
	run_for(3000);
}

static void refuse_note(struct ring_op op)
{
	struct asked a = {.op = op};

	a.op.type = RING_NOTE;
	a.op.note = "step";
	a.op.note_len = 4;
	submit(0, &a);
	wait_until(5, a.done, "an answer");
	check_int(a.rc, -ENOSPC);
}

static unsigned attempts_after_failure(const char *name)
{
	check_int(ask(0, RING_GIVE, name), 0);
	return ring_find(hosts[0].ring, name)->attempts;
}

static void test_refusal(void)
{
	check_int(ask(0, RING_CLAIM, "own"), 0);
	check_int(ask(0, RING_CLAIM, "other"), 0);
	set_free(10);
	refuse_note((struct ring_op){.name = "own"});
	check_int(attempts_after_failure("own"), !has_level_7());
	ok("level %u: a refused checkpoint excuses a failure only from level 7 "
	   "on",
	   known_level);

	refuse_note((struct ring_op){.name = "other"});
	check_int(ask(0, RING_RETURN, "other"), 0);
	check_int(ask(0, RING_TAKE, "other"), 0);
	refuse_note((struct ring_op){.name = "other", .uid = 1000});
	refuse_note((struct ring_op){.name = "other", .token = 1});
	check_int(attempts_after_failure("other"), 1);
	set_free(1000);
	ok("level %u: a refused checkpoint of another attempt or user excuses "
	   "no failure",
	   known_level);
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {test_zone, test_clean_stop,
					      test_watcher, test_unsupervised,
					      test_refusal};

	for (known_level = RING_LEVEL_1_3; known_level <= RING_LEVEL_1_5;
	     known_level++) {
		new_cluster(2, RING_CLAIMS_ANY);
		run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
		end_cluster();
	}
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
