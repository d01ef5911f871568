/* SPDX-License-Identifier: MIT */
/* Sequences of valid operations that once crashed the state machine or made its
 * replicas diverge, and the corpus of tests/fuzz/machine_fuzz.c. Every entry is
 * checked as tests/unit/sequence/sequence.h describes. */
#include <fcntl.h>
#include <unistd.h>

#include "tests/unit/sequence/sequence.h"

#define CORPUS	"tests/unit/sequence/corpus.txt"
#define N_SEEDS 8

static struct sequence cluster;

static void run_text(const char *text, size_t len)
{
	static struct script script;

	check(script_parse(&script, text, len), "malformed:\n%.*s", (int)len,
	      text);
	for (size_t i = 0; i < script.n; i++)
		sequence_step(&cluster, &script.steps[i]);
}

static void run(const char *text)
{
	run_text(text, strlen(text));
}

static void finish(void)
{
	sequence_finish(&cluster);
	cluster = (struct sequence){0};
}

/* Run test at each feature level from `first` on, with several orders of loading.
 * The cluster has one node. */
static void from_level(unsigned first, void (*test)(void), const char *title)
{
	for (unsigned level = first; level <= RING_LEVEL; level++) {
		for (unsigned seed = 0; seed < N_SEEDS; seed++) {
			char text[64];

			snprintf(text, sizeof(text), "cluster level=%u seed=%u",
				 level, seed);
			run(text);
			test();
			finish();
		}
	}
	ok("%s", title);
}

static enum ring_state state_of(uint32_t queue, uint32_t number)
{
	const struct ring_key *key =
		requests_key(cluster.replicas.machine, queue, number);

	check(key != NULL, "k%u does not exist", number);
	return key->state;
}

static bool is_barred(uint32_t node)
{
	const struct machine *k = cluster.replicas.machine;

	return machine_is_barred(k, requests_node(k, node)->index);
}

/* k1 runs, and joins the group in which k2 waits. */
static void move_running_key(void)
{
	run("submit queue=1 group=1\n"
	    "take queue=1\n"
	    "set-group_by_user queue=1 value=1\n"
	    "submit queue=1 key=2\n"
	    "submit queue=1 key=1 group=1 again=1\n");
}

static void test_group_limit_set(void)
{
	move_running_key();
	run("set-group_limit queue=1 value=1\n"
	    "demand queue=1\n");
	check_int(state_of(1, 2), RING_OFFERED);
	run("cancel queue=1 key=1\n"
	    "let queue=1 key=1\n");
	check_int(state_of(1, 2), RING_HELD);
}

static void test_group_limit_raised(void)
{
	run("set-group_limit queue=1 value=1\n");
	move_running_key();
	run("demand queue=1\n");
	check_int(state_of(1, 2), RING_OFFERED);
	run("set-group_limit queue=1 value=2\n");
	check_int(state_of(1, 2), RING_HELD);
}

/* Node 1 is barred while k1 is reserved for it. Node 2 stays busy with k3. */
static void bar_restarted_node(void)
{
	run("submit count=4\n"
	    "take key=1\n"
	    "up node=1\n"
	    "take key=2 count=3\n"
	    "give key=2 count=3\n"
	    "up node=2 weight=1\n"
	    "balance node=2 count=2 ms=1000\n"
	    "take key=2 count=2\n"
	    "take key=4\n"
	    "give key=4\n"
	    "finish key=2\n");
	check(is_barred(1), "keys fail on node 1, and succeed on node 2");
	check_int(state_of(0, 1), RING_DELAYED);
}

static void test_retake_when_barred(void)
{
	bar_restarted_node();
	run("retake key=1\n");
	check_int(state_of(0, 1), RING_HELD);
	run("tick ms=7000\n");
	check(is_barred(1), "a surviving command is not a probe");
	run("take key=4\n"
	    "tick ms=7000\n");
	check(!is_barred(1), "a probe that keeps running lifts the bar");
}

static void test_retake_during_probe(void)
{
	bar_restarted_node();
	run("tick ms=2000\n"
	    "take key=4\n"
	    "retake key=1 ms=2000\n");
	check_int(state_of(0, 1), RING_HELD);
	check(is_barred(1), "the probe has not run for long enough");
	run("tick ms=1000\n");
	check(!is_barred(1), "the retake has not replaced the probe");
}

/* Finishing k1 puts k3 before k2 in the node's list. */
static void test_held_order(void)
{
	run("claim count=3\n"
	    "finish key=1\n"
	    "submit key=3 again=1 after=2\n"
	    "cancel key=2\n"
	    "down\n");
	check_int(state_of(0, 2), RING_PARKED);
	check_int(state_of(0, 3), RING_BLOCKED);
	run("up\n"
	    "retry key=2\n"
	    "finish key=2\n");
	check_int(state_of(0, 3), RING_OFFERED);
}

static void test_once_replaces_with_group(void)
{
	run("submit queue=1 partial=1\n"
	    "up\n"
	    "submit queue=1 once=1 group=1\n");
	check_int(state_of(1, 1), RING_PARKED);
	run("submit queue=1 group=1\n");
	check_int(state_of(1, 1), RING_OFFERED);
}

static void test_fields_of_level_12(void)
{
	run("up node=2\n"
	    "claim node=1 note=100 values=2\n"
	    "note note=3 kept=3\n"
	    "elect\n"
	    "stand\n"
	    "resign exit=2\n"
	    "mark-queue queue=1 mark=7\n"
	    "submit queue=1 batch_item=1\n");
	const struct machine *k = cluster.replicas.machine;

	check_int(requests_key(k, 0, 1)->note_len, 6);
	check_int(requests_node(k, 1)->values.number, 2);
	check_int(machine_next_election(k, NULL)->failures.status, 1);
	check(requests_queue(k, 1)->expires, "the queue does not expire");
	run("submit-here node=1 key=2\n"
	    "let key=2 receiver=2\n"
	    "park key=1 implicit=1\n");
	check_int(requests_key(k, 0, 2)->holder, requests_node(k, 2)->index);
	check(ring_key_is_incomplete(requests_key(k, 0, 1)), "k1 is complete");
}

/* Empty lines separate the scripts. */
static void test_corpus(void)
{
	int fd = open(CORPUS, O_RDONLY | O_CLOEXEC);
	struct buf text = {0};
	size_t n = 0;

	check(fd >= 0 && buf_read_file(&text, fd) == 0, "cannot read " CORPUS);
	close(fd);
	buf_u8(&text, '\0');
	for (const char *at = (const char *)text.base; *at != '\0'; n++) {
		const char *end = strstr(at, "\n\n");
		size_t len = end != NULL ? (size_t)(end - at) : strlen(at);

		run_text(at, len);
		finish();
		at += len + strspn(at + len, "\n");
	}
	free(text.base);
	check(n > 0, CORPUS " is empty");
	ok("replicas agree on the %zu scripts of the fuzzer's corpus", n);
}

int main(void)
{
	from_level(RING_LEVEL_1_2, test_group_limit_set,
		   "a new group_limit counts a key that joined the group while "
		   "running");
	from_level(RING_LEVEL_1_2, test_group_limit_raised,
		   "a higher group_limit starts the next key of such a group");
	from_level(
		RING_LEVEL_1_4, test_retake_when_barred,
		"a barred node retakes a key between probes, and stays barred");
	from_level(RING_LEVEL_1_4, test_retake_during_probe,
		   "a retake does not disturb a running probe");
	from_level(RING_LEVEL_1_2, test_held_order,
		   "all replicas move a dead node's keys in the same order");
	from_level(12, test_fields_of_level_12,
		   "the fields of feature level 12 take effect");
	from_level(
		RING_FAILED_CREATOR_LEVEL, test_once_replaces_with_group,
		"a key of once gets no group by replacing an incomplete one");
	test_corpus();
	return 0;
}
