/* SPDX-License-Identifier: MIT */
/* What counts as a failure of a key, and what follows from it. machine_rig.h
 * explains the traces. */
#include <errno.h>

#include "tests/unit/machine/machine_rig.h"

static int give(struct rig *g, int node, enum ring_op_type type,
		const char *name, const char *why)
{
	struct ring_op o = {.type = type,
			    .name = name,
			    .note = why,
			    .note_len = (uint32_t)strlen(why)};

	return ask(g, node, &o);
}

static void error_is(const struct rig *g, const char *name, const char *wanted)
{
	const char *error = ring_key_error(find(g, name));

	check(error != NULL && strcmp(error, wanted) == 0, "%s",
	      error != NULL ? error : "none");
}

static void test_reasons(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);
	char longest[RING_ERROR_MAX + 2];
	struct ring_op o = {.type = RING_GIVE, .name = "k", .note = "a\0b"};

	check_int(op(g, 0, RING_CLAIM, "k"), 0);
	memset(longest, 'x', sizeof(longest));
	longest[RING_ERROR_MAX + 1] = '\0';
	check_int(give(g, 0, RING_GIVE, "k", longest), -EFBIG);
	o.note_len = 3;
	check_int(ask(g, 0, &o), -EINVAL);
	trace_is(g, "");
	longest[RING_ERROR_MAX] = '\0';
	check_int(give(g, 0, RING_GIVE, "k", longest), 0);
	error_is(g, "k", longest);
	check_int(op(g, 0, RING_TAKE, "k"), 0);
	error_is(g, "k", longest);
	check_int(give(g, 0, RING_PARK, "k", "status 3"), 0);
	trace_is(g, "k held@0 -> parked@- given-back t4 a2 f0\n");
	error_is(g, "k", "status 3");
	ok("giving back or parking can have a reason, a text of limited "
	   "length");

	check_int(op(g, 0, RING_RETRY, "k"), 0);
	error_is(g, "k", "status 3");
	check_int(op(g, 0, RING_TAKE, "k"), 0);
	check_int(op(g, 0, RING_PARK, "k"), 0);
	check_int(find(g, "k")->attempts, 0);
	error_is(g, "k", "status 3");
	check_int(op(g, 0, RING_KEEP, "k"), 0);
	check(ring_key_error(find(g, "k")) == NULL, "it has not failed");
	ok("parking without a reason is no failure; a key that is done has no "
	   "reason");
	rig_free(g);
}

static void test_return(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);

	check_int(op(g, 0, RING_CLAIM, "k"), 0);
	check_int(op(g, 0, RING_RETURN, "k"), 0);
	trace_is(g, "k held@0 -> offered@0 given-back t2 a0 f-\n");
	check_int(find(g, "k")->backoff_ms, 0);
	check_int(op(g, 0, RING_RETURN, "k"), -ENOENT);
	ok("a key that nobody has begun is returned at once, without a "
	   "failure");
	rig_free(g);
}

/* MAX_ATTEMPTS is 2. */
static void test_death(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 2);

	check_int(op(g, 0, RING_CLAIM, "bad"), 0);
	check_int(op(g, 0, RING_SUBMIT, g->mine), 0);
	check_int(op(g, 0, RING_OFFER, g->mine), 0);
	down(g, 0, RING_DEAD);
	check_int(find(g, "bad")->attempts, 1);
	check_int(find(g, "bad")->backoff_ms, 0);
	error_is(g, "bad", "the node died: n0");
	check_int(find(g, g->mine)->attempts, 0);
	check(ring_key_error(find(g, g->mine)) == NULL,
	      "nobody has worked on it");
	ok("a death counts as a failure if the key was worked on, but causes "
	   "no delay");

	restart(g, 0, 100);
	int heir = (int)find(g, "bad")->holder;

	check_int(op(g, heir, RING_TAKE, "bad"), 0);
	down(g, heir, RING_DEAD);
	check_int(find(g, "bad")->state, RING_PARKED);
	check_int(find(g, "bad")->reason, RING_DEAD);
	check_int(find(g, "bad")->holder, RING_NONE);
	check_int(find(g, g->mine)->state, RING_OFFERED);
	check_int(op(g, 1 - heir, RING_RETRY, "bad"), 0);
	check_int(find(g, "bad")->backoff_ms, 0);
	ok("a key whose holders die again and again is parked");
	rig_free(g);
}

static void test_no_failure(void)
{
	struct rig *g = rig_new(RING_CLAIMS_OWNER, 2);

	check_int(op(g, 0, RING_CLAIM, g->mine), 0);
	for (int i = 0; i < 2 * MAX_ATTEMPTS; i++) {
		restart(g, 0, 100);
		check_int(op(g, 0, RING_TAKE, g->mine), 0);
	}
	share(g, 0, 100, true);
	check_int(op(g, 0, RING_LET, g->mine), 0);
	check_int(op(g, 1, RING_TAKE, g->mine), 0);
	share(g, 0, 100, false);
	down(g, 1, RING_LEFT);
	check_int(find(g, g->mine)->attempts, 0);
	check(ring_key_error(find(g, g->mine)) == NULL, "no reason");
	ok("restarts, drains, moves and leaves are not failures");
	rig_free(g);
}

static void test_long_work(void)
{
	struct rig *g = rig_new(RING_CLAIMS_ANY, 1);

	check_int(op(g, 0, RING_CLAIM, "k"), 0);
	check_int(op(g, 0, RING_GIVE, "k"), 0);
	check_int(op(g, 0, RING_TAKE, "k"), 0);
	g->wall += 3599999000u; /* the next entry adds a millisecond */
	check_int(op(g, 0, RING_GIVE, "k"), 0);
	check_int(find(g, "k")->state, RING_OFFERED);
	check_int(find(g, "k")->attempts, 1);
	check_int(op(g, 0, RING_TAKE, "k"), 0);
	g->wall += 3599998000u;
	check_int(op(g, 0, RING_GIVE, "k"), 0);
	check_int(find(g, "k")->state, RING_PARKED);
	ok("after an hour of work, not before, failures are counted anew");
	rig_free(g);
}

int main(void)
{
	test_reasons();
	test_return();
	test_death();
	test_no_failure();
	test_long_work();
	return 0;
}
