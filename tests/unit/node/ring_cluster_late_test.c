/* SPDX-License-Identifier: MIT */
/* Operations that arrive after their key was resubmitted, retried or replaced
 * (holes 35), at each feature level at which a cluster serves.
 *
 * ring_cluster_late_test [SEED]; ONLY=N runs one test. */
#include "tests/unit/node/cluster_rig.h"

#include "ring/common/message.h"
#include "ring/ring_impl.h"

/* The leader, the follower whose operations are late, and the other follower. */
static int head, slow, other;

static void settle(void)
{
	wait_until(20, all_ready(3) && all_even(), "nodes at the same index");
}

static void cluster(void)
{
	new_cluster(3, RING_CLAIMS_ANY);
	wait_until(20, status_of(0).n_voters == 3, "three voters");
	settle();
	head = leader();
	slow = follower();
	other = 3 - head - slow;
	check_int(ring_level(hosts[head].ring), known_level);
}

static const struct ring_key *key_on(int host, const char *name)
{
	const struct ring_key *key = ring_find(hosts[host].ring, name);

	check(key != NULL, "%s exists on %d", name, host);
	return key;
}

static int await(const struct asked *a)
{
	wait_until(5, a->done, "an answer");
	return a->rc;
}

static int ask_with(int host, enum ring_op_type type, const char *name,
		    struct ring_args args)
{
	struct asked a = {.op = {.type = type, .name = name, .args = args}};

	submit(host, &a);
	return await(&a);
}

static void resubmit(const char *name)
{
	const struct ring_args again = {.is_again = 1, .is_complete = 1};

	check_int(ask_with(head, RING_SUBMIT, name, again), 0);
}

static void partition(bool on)
{
	for (int i = 0; i < 3; i++)
		cut[slow][i] = cut[i][slow] = on && i != slow;
}

/* Leave a key offered to host. */
static void offer_to(int host, const char *name)
{
	check_int(ask(host, RING_CLAIM, name), 0);
	check_int(ask(host, RING_RETURN, name), 0);
	settle();
}

/* ---- Producers ---- */

static void test_producer(void)
{
	static const enum ring_op_type types[] = {RING_NOTE, RING_OFFER,
						  RING_PARK, RING_FINISH};
	const struct ring_args partial = {.flags = RING_FLAG_PARTIAL};
	const struct ring_args producer = {.is_producer = 1};
	const char *name = "k";

	cluster();
	check_int(ask_with(slow, RING_SUBMIT, name, partial), 0);
	check_int(ask_with(slow, RING_SUBMIT, "alone", partial), 0);
	partition(true);
	wait_until(10, key_on(head, name)->state == RING_PARKED, "parked");
	resubmit(name);
	check_int(ask(head, RING_LET, name), 0); /* offer it to all nodes */
	partition(false);
	settle();
	wait_until(10, shows(slow, name, RING_VIEW_RECOVER), "offered");
	check_int(ask(slow, RING_TAKE, name), 0);
	for (size_t i = 0; i < sizeof(types) / sizeof(*types); i++) {
		struct asked a = {.op = {.type = types[i],
					 .name = name,
					 .args = producer}};

		submit(slow, &a);
		check(shows(slow, name, RING_VIEW_OWNED), "it is not hidden");
		check_int(await(&a), -ENOENT);
	}
	check_int(ask_with(slow, RING_PARK, "alone", producer), -ENOENT);
	check(shows(slow, "alone", RING_VIEW_PARKED), "it stays parked");
	ok("holes 35: a late producer affects only its own submission");
	end_cluster();
}

static void test_edited(void)
{
	const struct ring_args producer = {.is_producer = 1};

	cluster();
	check_int(ask(slow, RING_SUBMIT, "k"), 0);
	check_int(ask(slow, RING_PARK, "k"), 0);
	check_int(ask(head, RING_EDIT, "k"), 0);
	check_int(ask_with(slow, RING_FINISH, "k", producer), -ENOENT);
	ok("a parked key whose note was repaired is not withdrawn");
	end_cluster();
}

static void test_new_owner(void)
{
	struct asked a = {.op = {.type = RING_OFFER, .args.is_producer = 1}};

	cluster();
	(void)snprintf(a.name, sizeof(a.name), "%s", free_name(other, true));
	a.op.name = a.name;
	check_int(ask(slow, RING_SUBMIT, a.name), 0);
	uint64_t token = key_on(slow, a.name)->token;

	hosts[slow].deaf_kind = KIND_ITEMS;
	submit(slow, &a);
	ring_drain(hosts[other].ring, now_ms(), true);
	wait_until(1, key_on(slow, a.name)->token != token, "a new token");
	hosts[slow].deaf_kind = 0;
	check_int(await(&a), 0);
	ok("a submission is completed although its ring owner has changed");
	end_cluster();
}

/* ---- Removals ---- */

static void test_removal(void)
{
	struct asked a;

	cluster();
	offer_to(slow, "k");
	hosts[slow].deaf_kind = KIND_ITEMS;
	begin(slow, &a, RING_FINISH, "k");
	resubmit("k");
	hosts[slow].deaf_kind = 0;
	check_int(await(&a), -ENOENT);
	begin(slow, &a, RING_FINISH, "k");
	check_int(await(&a), 0);
	ok("a delayed removal misses a newer submission");
	end_cluster();
}

/* The caller of a claim is interrupted, and the operation that undoes it is delayed beyond
 * its first deadline. */
static void test_undo(void)
{
	struct ring_op op = {.type = RING_CLAIM, .name = "k"};
	struct asked a = {
		.req = {.ops = &op, .n_ops = 1, .cb = on_asked, .data = &a}};

	cluster();
	ring_submit(hosts[slow].ring, now_ms(), &a.req);
	run_ring(&hosts[slow]);
	ring_abandon(hosts[slow].ring, &a.req);
	hosts[slow].deaf_kind = KIND_ITEMS;
	wait_until(1, ring_find(hosts[head].ring, "k") != NULL, "claimed");
	resubmit("k");
	run_for(op_timeout_ms + 200);
	hosts[slow].deaf_kind = 0;
	run_for(3000);
	check_int(ring_key_n_submissions(key_on(head, "k")), 2);
	check_int(key_on(head, "k")->state, RING_OFFERED);
	ok("undoing an interrupted claim does not remove a newer submission");
	end_cluster();
}

/* A create is interrupted, and repeated with a note, so that it cannot be adopted. */
static void repeat_interrupted(enum ring_op_type type, const char *name)
{
	struct asked first;
	struct asked second = {
		.op = {.type = type, .name = name, .note = "2", .note_len = 1}};
	struct asked behind = second;

	behind.op.type = RING_CLAIM;
	begin(slow, &first, type, name);
	run_ring(&hosts[slow]);
	ring_abandon(hosts[slow].ring, &first.req);
	submit(slow, &second);
	submit(slow, &behind);
	check_int(await(&second), 0);
	check_int(await(&behind), -EEXIST);
	settle();
	check_int(key_on(head, name)->note_len, 1);
}

/* Submit name and other in one batch, and then interrupt an earlier claim of name. */
static int submit_behind_claim(const char *name, const char *other_name)
{
	struct ring_op ops[] = {{.type = RING_SUBMIT, .name = name},
				{.type = RING_SUBMIT, .name = other_name}};
	struct asked claim, a = {.req = {.ops = ops,
					 .n_ops = 2,
					 .cb = on_asked,
					 .data = &a}};

	begin(slow, &claim, RING_CLAIM, name);
	ring_submit(hosts[slow].ring, now_ms(), &a.req);
	run_ring(&hosts[slow]);
	ring_abandon(hosts[slow].ring, &claim.req);
	await(&a);
	settle();
	return ops[0].rc;
}

static void test_repeat(void)
{
	struct asked a;

	cluster();
	repeat_interrupted(RING_SUBMIT, "k");

	/* Now the withdrawal begins after the second submission was sent. */
	const struct ring_key *key = key_on(slow, "k");
	uint64_t id = key->id, first_token = ring_key_first_token(key);

	begin(slow, &a, RING_SUBMIT, "k");
	run_ring(&hosts[slow]);
	ring_withdraw(hosts[slow].ring, id, first_token);
	check(ring_find(hosts[slow].ring, "k") == NULL, "it is hidden at once");
	check_int(await(&a), 0);
	settle();
	check(key_on(slow, "k")->submitting, "the second submission stays");
	repeat_interrupted(RING_CLAIM, "claimed");
	check_int(submit_behind_claim("x", "claimed"), 0);
	check_int(submit_behind_claim("y", "new"), -EAGAIN);
	ok("holes 24: a create that meets its node's withdrawal succeeds");
	end_cluster();
}

/* ---- Forced finishes ---- */

static void begin_force(struct asked *a, uint64_t token)
{
	*a = (struct asked){
		.op = {.type = RING_FINISH,
		       .name = "k",
		       .id = key_on(slow, "k")->id,
		       .token = token},
		.req = {.ops = &a->op, .n_ops = 1, .cb = on_asked, .data = a}};
	ring_force(hosts[slow].ring, now_ms(), &a->req);
	hosts[slow].due_ms = 0;
}

static int force_while_behind(bool with_token)
{
	struct asked a;

	settle();
	partition(true);
	check_int(ask(head, RING_FINISH, "k"), 0);
	check_int(ask(head, RING_CLAIM, "k"), 0);
	begin_force(&a, with_token ? key_on(slow, "k")->token : 0);
	partition(false);
	return await(&a);
}

static void test_force_behind(void)
{
	cluster();
	check_int(ask(head, RING_CLAIM, "k"), 0);
	check_int(force_while_behind(true), -ENOENT);
	check_int(force_while_behind(false), 0);
	check(ring_find(hosts[head].ring, "k") == NULL, "the new key is gone");
	ok("a node that is behind forces the key that has the name now");
	end_cluster();
}

static struct packet *take_finish_message(void)
{
	for (struct packet **at = &lanes[slow][other][0]; *at != NULL;
	     at = &(*at)->next) {
		struct packet *p = *at;

		if (p->bytes[0] == MESSAGE_FINISH) {
			*at = p->next;
			return p;
		}
	}
	return NULL;
}

/* Begin to force a key of the other follower, and hold back the message. */
static struct packet *delay_force(struct asked *a)
{
	struct packet *p = NULL;

	offer_to(other, "k");
	delay_least_ms = 20;
	begin_force(a, 0);
	wait_until(1, p != NULL || (p = take_finish_message()) != NULL,
		   "a message");
	hosts[slow].deaf_kind = MESSAGE_FINISH;
	return p;
}

static void test_force_expired(void)
{
	struct asked a;

	cluster();
	struct packet *p = delay_force(&a);

	check_int(await(&a), -ETIMEDOUT);
	resubmit("k");
	settle();
	enqueue(p);
	run_for(500);
	check(shows(other, "k", RING_VIEW_RECOVER), "still offered");
	ok("a forced finish expires with its request");
	end_cluster();
}

static void test_force_new_attempt(void)
{
	struct asked a;

	cluster();
	struct packet *p = delay_force(&a);

	ring_abandon(hosts[slow].ring, &a.req);
	check_int(ask(other, RING_TAKE, "k"), 0);
	enqueue(p);
	run_for(500);
	check(shows(other, "k", RING_VIEW_OWNED), "still running");
	ok("a delayed forced finish misses a newer attempt");
	end_cluster();
}

static void test_force_resubmitted(void)
{
	struct asked a;

	cluster();
	struct packet *p = delay_force(&a);

	resubmit("k");
	settle();
	enqueue(p);
	check_int(await(&a), 0);
	run_for(500);
	check(shows(other, "k", RING_VIEW_RECOVER), "still offered");
	ok("a forced finish keeps a waiting key that was resubmitted later");
	end_cluster();
}

/* The key is resubmitted while the holder's own request is in transit. */
static void force_running(bool is_cancelled)
{
	struct asked a;

	cluster();
	check_int(ask(other, RING_CLAIM, "k"), 0);
	resubmit("k");
	if (is_cancelled)
		check_int(ask(other, RING_CANCEL, "k"), 0);
	settle();
	hosts[other].deaf_kind = KIND_ITEMS;
	begin_force(&a, 0);
	wait_until(1, !shows(other, "k", RING_VIEW_OWNED), "hidden");
	resubmit("k");
	hosts[other].deaf_kind = 0;
	check_int(await(&a), 0);
	run_for(500);
	check_int(key_on(head, "k")->state, RING_OFFERED);
	check_int(ring_key_submission(key_on(head, "k")), 3);
	check_int(ring_key_again(key_on(head, "k"))->n_served, !is_cancelled);
	end_cluster();
}

static void test_force_running(void)
{
	force_running(false);
	force_running(true);
	ok("a forced finish ends the attempt, and keeps a later submission");
}

static void test_force_one_step(void)
{
	struct asked a;

	cluster();
	check_int(ask(other, RING_CLAIM, "k"), 0);
	check_int(ask(other, RING_CANCEL, "k"), 0);
	resubmit("k");
	settle();
	begin_force(&a, 0);
	wait_until(1, !shows(other, "k", RING_VIEW_OWNED), "hidden");
	partition(true);
	await(&a);
	check(ring_find(hosts[head].ring, "k") == NULL, "no rerun is left");
	check_int(ring_queue_id(hosts[head].ring, RING_TOP)->n_discarded, 1);
	ok("a running key and its pending rerun are discarded in one step");
	end_cluster();
}

/* ---- Notes ---- */

static void test_abandoned_note(void)
{
	struct asked a = {0};

	cluster();
	check_int(ask(slow, RING_CLAIM, "k"), 0);
	settle();
	partition(true);
	begin_note(slow, &a, "k", "old");
	run_for(20);
	ring_abandon(hosts[slow].ring, &a.req);
	check_int(await(&a), -EINTR);
	partition(false);
	check_int(ask_note(slow, "k", "newer"), 0);
	run_for(op_timeout_ms);
	check_int(key_on(head, "k")->note_len, strlen("newer"));
	ok("an abandoned note that is sent again does not replace a newer one");
	end_cluster();
}

static void test_repeat_elsewhere(void)
{
	const struct ring_args partial = {.flags = RING_FLAG_PARTIAL};
	struct asked again = {
		.op = {.type = RING_SUBMIT, .name = "k", .args = partial}};

	cluster();
	check_int(ask_with(slow, RING_SUBMIT, "k", partial), 0);
	check_int(ask_with(other, RING_SUBMIT, "k", partial), -EEXIST);
	check_int(ask(slow, RING_FINISH, "k"), 0);
	check_int(ask_with(slow, RING_SUBMIT, "k", partial), 0);
	settle();
	const struct ring_key *key = key_on(slow, "k");
	uint64_t id = key->id, token = key->token;

	submit(head, &again);
	wait_until(5, again.req.pending->n_refusals > 0, "a refusal");
	ring_withdraw(hosts[slow].ring, id, token);
	hosts[slow].due_ms = 0;
	check_int(await(&again), 0);
	check_int(key_on(head, "k")->claimer, ring_self(hosts[head].ring));
	ok("a repetition that overtakes the withdrawal of its first try "
	   "succeeds");
	end_cluster();
}

/* Begin to give the key k a note of len equal bytes. */
static void begin_fill(struct asked *a, char byte, uint32_t len)
{
	char note[2000];

	memset(note, byte, len);
	*a = (struct asked){.op = {.type = RING_NOTE,
				   .name = "k",
				   .id = key_on(slow, "k")->id,
				   .token = key_on(slow, "k")->token,
				   .note = note,
				   .note_len = len}};
	submit(slow, a);
	run_ring(&hosts[slow]);
}

static void check_note(char byte, uint32_t len)
{
	settle();
	const struct ring_key *key = key_on(head, "k");

	check_int(key->note_len, len);
	for (uint32_t i = 0; i < len; i++)
		check_int(key->note[i], byte);
}

static void test_kept_note(void)
{
	struct asked first, second;

	cluster();
	check_int(ask(slow, RING_CLAIM, "k"), 0);
	begin_fill(&first, 'a', 1000);
	check_int(await(&first), 0);

	/* The second write equals the committed note, but not the one that it replaces. */
	begin_fill(&first, 'b', 1000);
	begin_fill(&second, 'a', 1000);
	check_int(await(&second), 0);
	check_note('a', 1000);

	partition(true);
	begin_fill(&first, 'a', 2000);
	check_int(first.req.pending->ops[0].args.kept_len, 1000);
	run_for(20);
	partition(false);
	begin_fill(&second, 'c', 300);
	check_int(await(&first), 0);
	check_int(await(&second), 0);
	check_note('c', 300);
	ok("a write that keeps the start of a note finds that start unchanged");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_producer,		test_new_owner,
		test_removal,		test_undo,
		test_force_behind,	test_force_expired,
		test_force_new_attempt, test_edited,
		test_force_resubmitted, test_force_running,
		test_force_one_step,	test_repeat,
		test_abandoned_note,	test_repeat_elsewhere,
		test_kept_note};

	for (known_level = RING_LEVEL_MIN; known_level <= RING_LEVEL;
	     known_level++)
		run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
