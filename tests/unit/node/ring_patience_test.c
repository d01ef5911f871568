/* SPDX-License-Identifier: MIT */
/* Requests on held keys during an outage (rule 46): which of them wait, and until when.
 *
 * ring_patience_test [SEED]; ONLY=N runs one test, VERBOSE=1 shows the logs. */
#include "tests/unit/node/cluster_rig.h"

enum {
	N = 3,
	TERM_MS = 10000,
	NOTICE_MS = TERM_MS / 5,
	ISOLATED_MS = 3000, /* by then, every node has noticed a cut */
	/* A wait may end this long before or after its limit. */
	EARLY_MS = 120,
	SLACK_MS = 120,
};

enum outage {
	OF_FOLLOWER,
	OF_LEADER,
	OF_ALL,
	N_OUTAGES
};

static const enum ring_op_type changes[] = {
	RING_NOTE, RING_SET,  RING_FINISH, RING_KEEP,
	RING_GIVE, RING_PARK, RING_RETURN, RING_CANCEL};
#define N_CHANGES (sizeof(changes) / sizeof(*changes))

static void set_lease(struct ring_settings *s)
{
	s->lease_ms = TERM_MS;
}

static void start(int n)
{
	tune = set_lease;
	new_cluster(n, RING_CLAIMS_ANY);
	run_for(3000);
}

static void unplug(int host)
{
	for (int i = 0; i < N; i++)
		cut[i][host] = cut[host][i] = i != host;
}

static void unplug_all(void)
{
	for (int i = 0; i < N; i++)
		unplug(i);
}

static void plug_all(void)
{
	memset(cut, 0, sizeof(cut));
}

static void claim(int host, const char *name)
{
	check_int(ask(host, RING_CLAIM, name), 0);
}

static const struct ring_key *key_on(int host, const char *name)
{
	return ring_find(hosts[host].ring, name);
}

/* Submit a patient request for the key name, as far as host knows it. */
static void begin_patient(int host, struct asked *a, enum ring_op_type type,
			  const char *name)
{
	const struct ring_key *key = key_on(host, name);

	*a = (struct asked){.began_ms = now_ms()};
	(void)snprintf(a->name, sizeof(a->name), "%s", name);
	a->op = (struct ring_op){.type = type,
				 .name = a->name,
				 .id = key != NULL ? key->id : 0,
				 .note = "saved",
				 .note_len = type == RING_NOTE ? 5 : 0,
				 .args.sets =
					 type == RING_SET ? RING_SETS_AT : 0};
	a->req = (struct ring_request){.ops = &a->op,
				       .n_ops = 1,
				       .cb = on_asked,
				       .data = a,
				       .is_patient = true,
				       .notice_ms = NOTICE_MS};
	ring_submit(hosts[host].ring, now_ms(), &a->req);
}

static uint64_t lease_end_ms(int host)
{
	return now_ms() + ring_lease_ms(hosts[host].ring, now_ms());
}

static void check_waits_until(const struct asked *a, uint64_t limit_ms, int rc)
{
	wait_until(20, a->done, "an answer for %s", a->name);
	uint64_t ended_ms = a->began_ms + a->took_ms;

	check(ended_ms + EARLY_MS >= limit_ms &&
		      ended_ms <= limit_ms + SLACK_MS,
	      "%s has ended %+" PRId64 " ms after its limit", a->name,
	      (int64_t)(ended_ms - limit_ms));
	check_int(a->rc, rc);
}

static void check_refused_at_once(int host, enum ring_op_type type,
				  const char *name)
{
	struct asked a;

	begin_patient(host, &a, type, name);
	turn();
	check(a.done && a.rc == -EROFS, "%s: %d", name, a.rc);
}

/* Let every kind of change begin at_ms into an outage of half the lease. */
static void ride_out(enum outage outage, uint64_t at_ms)
{
	int host = outage == OF_LEADER ? leader() : follower();
	struct asked asked[N_CHANGES];
	char names[N_CHANGES][32];

	for (size_t i = 0; i < N_CHANGES; i++) {
		(void)snprintf(names[i], sizeof(names[i]), "%zu-%" PRIu64, i,
			       now_ms());
		claim(host, names[i]);
	}
	if (outage == OF_ALL)
		unplug_all();
	unplug(host);
	run_for(at_ms);
	for (size_t i = 0; i < N_CHANGES; i++)
		begin_patient(host, &asked[i], changes[i], names[i]);
	run_for(TERM_MS / 2 - at_ms);
	plug_all();
	for (size_t i = 0; i < N_CHANGES; i++) {
		wait_until(5, asked[i].done, "an answer");
		check(asked[i].rc == 0,
		      "outage %d, at %" PRIu64 " ms, op %d: %d", outage, at_ms,
		      changes[i], asked[i].rc);
	}
	check_int(key_on(host, names[0])->note_len, 5);
	wait_until(5, all_ready(N), "ready");
	run_for(3000);
}

static void half_a_lease(void)
{
	start(N);
	for (enum outage outage = 0; outage < N_OUTAGES; outage++)
		for (uint64_t at_ms = 0; at_ms <= TERM_MS / 2; at_ms += 625)
			ride_out(outage, at_ms);
	ok("holes 46: an outage of half the lease fails no change of a held "
	   "key");
	end_cluster();
}

/* Outlast the lease with a checkpoint and a removal that begin at_ms into the outage. */
static void outlast(uint64_t at_ms, int rc)
{
	struct asked note, finish;

	start(N);
	int host = follower();

	claim(host, "note");
	claim(host, "finish");
	unplug_all();
	run_for(at_ms);
	uint64_t end_ms = lease_end_ms(host);

	begin_patient(host, &note, RING_NOTE, "note");
	begin_patient(host, &finish, RING_FINISH, "finish");
	check_waits_until(&note, end_ms - NOTICE_MS, rc);
	check_refused_at_once(host, RING_NOTE, "note");
	check_waits_until(&finish, end_ms - EARLY_MS / 2, rc);
	check(rc != -EROFS || shows(host, "finish", RING_VIEW_OWNED),
	      "the caller cannot see that the key is still there");
	run_for(EARLY_MS);
	check_refused_at_once(host, RING_FINISH, "note");
	plug_all();
	wait_until(10, all_ready(N) && all_even(), "ready");
	run_for(3000);
	check(key_on(host, "finish") != NULL, "the removal has taken effect");
	check_int(key_on(host, "note")->note_len, 0);
	end_cluster();
}

static void limits(void)
{
	outlast(0, -ETIMEDOUT);
	outlast(ISOLATED_MS, -EROFS);
	ok("a checkpoint waits until the notice, and a removal until the "
	   "lease ends; neither takes effect later");
}

static void new_work(void)
{
	struct asked waiting, impatient;

	start(N);
	int host = follower();

	claim(host, "held");
	claim(host, "parked");
	check_int(ask(host, RING_PARK, "parked"), 0);
	claim(leader(), "elsewhere");
	wait_until(5, all_even(), "even");
	unplug(host);
	begin_patient(host, &waiting, RING_NOTE, "held");
	run_for(ISOLATED_MS);
	check_refused_at_once(host, RING_CLAIM, "new");
	check_refused_at_once(host, RING_SUBMIT, "new");
	check_refused_at_once(host, RING_SUBMIT, "held");
	check_refused_at_once(host, RING_TAKE, "held");
	check_refused_at_once(host, RING_FINISH, "parked");
	check_refused_at_once(host, RING_FINISH, "elsewhere");
	begin(host, &impatient, RING_FINISH, "held");
	turn();
	check(impatient.done && impatient.rc == -EROFS, "%d", impatient.rc);
	check(!waiting.done, "the checkpoint has ended: %d", waiting.rc);
	ok("an isolated node refuses all other requests at once");
	end_cluster();
}

/* The node hears the leader and renews its lease, but its requests are lost. */
static void renewals(void)
{
	struct asked a;

	start(N);
	int host = follower();

	claim(host, "k");
	hosts[host].deaf_kind = KIND_ITEMS;
	uint64_t end_ms = lease_end_ms(host);

	begin_patient(host, &a, RING_FINISH, "k");
	run_for(ISOLATED_MS);
	check_refused_at_once(host, RING_CLAIM, "new");
	check_waits_until(&a, end_ms - EARLY_MS / 2, -ETIMEDOUT);
	check(lease_end_ms(host) > end_ms + TERM_MS / 2, "it was not renewed");
	ok("later renewals do not extend the wait");
	end_cluster();
}

static void killed_caller(void)
{
	struct asked a;

	start(N);
	int host = follower();

	claim(host, "k");
	unplug(host);
	run_for(ISOLATED_MS);
	begin_patient(host, &a, RING_FINISH, "k");
	run_for(500);
	ring_abandon(hosts[host].ring, &a.req);
	turn();
	check(a.done && a.rc == -EINTR, "%d", a.rc);
	plug_all();
	run_for(5000);
	check(shows(host, "k", RING_VIEW_OWNED), "the key is gone");
	ok("a request that was not sent ends with its caller");
	end_cluster();
}

/* The first request reaches the leader after its ordinary timeout, and the second in time. */
static void order(void)
{
	struct asked note, keep;

	start(N);
	int host = follower();

	claim(host, "k");
	delay_least_ms = op_timeout_ms + 300;
	begin_patient(host, &note, RING_NOTE, "k");
	turn();
	delay_least_ms = 0;
	run_for(600);
	begin_patient(host, &keep, RING_KEEP, "k");
	wait_until(5, note.done && keep.done, "answers");
	check_int(note.rc, 0);
	check_int(keep.rc, 0);
	check_int(key_on(host, "k")->note_len, 5);
	ok("a delayed checkpoint takes effect before the result that follows "
	   "it");
	end_cluster();
}

static void sole_voter(void)
{
	struct asked a;

	start(1);
	claim(0, "k");
	hosts[0].disk_busy_ms = UINT64_MAX;
	begin_patient(0, &a, RING_FINISH, "k");
	check_waits_until(&a, now_ms() + op_timeout_ms, -ETIMEDOUT);
	hosts[0].disk_busy_ms = 0;
	run_for(100);
	ok("a sole voter waits only for the ordinary timeout");
	end_cluster();
}

static void all(uint64_t seed)
{
	static void (*const tests[])(void) = {
		half_a_lease,  limits, new_work,  renewals,
		killed_caller, order,  sole_voter};

	run_tests(seed, tests, sizeof(tests) / sizeof(*tests));
}

int main(int argc, char **argv)
{
	return scratch_run(all, check_seed(argc, argv));
}
