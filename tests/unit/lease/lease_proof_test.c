/* SPDX-License-Identifier: MIT */
/* Proof of death by obituaries and newer boots; and the bytes of the messages.
 * The names of the tests begin with the numbers of the sequences in
 * ring/README.md. */
#include "ring/lease/lease.h"

#include "tests/unit/golden.h"
#include "tests/unit/lease/lease_rig.h"

/* ---- B. Proof ---- */

static void hole_10(void)
{
	uint8_t old[MSG_MAX];
	size_t len;

	world(3);
	len = nodes[2].obituary_len;
	memcpy(old, nodes[2].obituary, len);
	play(LEASE);
	check_int(hear(0, NULL, old, len), 0);
	play(LEASE);
	check_int(nodes[0].n_downs, 0);
	check(held(2), "it lives");
	ok("holes 10: a renewal counts more than an earlier obituary");

	hear(2, NULL, nodes[2].obituary, nodes[2].obituary_len);
	play(LEASE);
	check_int(nodes[0].n_downs, 0);
	ok("holes 10: a daemon does not pass on its own obituary");
}

static void hole_11(void)
{
	struct lease_packet p;
	struct buf b = {0};

	world(3);
	/* The herald must get it first: it never knows less than what was
	 * sent. */
	check_int(lease_decode(nodes[2].obituary, nodes[2].obituary_len, &p),
		  0);
	check_int(p.kind, LEASE_OBITUARY);
	check_int(p.epoch, 12);
	n_msgs = 0;
	delay_ms = 1;
	lease_tick(nodes[2].l, now += LEASE / 4 + 1, &nodes[2].out);
	collect(2);
	struct lease_packet renewal;

	check(n_msgs > 0, "it renews");
	check_int(lease_decode(msgs[0].bytes, msgs[0].len, &renewal), 0);
	check_int(lease_decode(nodes[2].obituary, nodes[2].obituary_len, &p),
		  0);
	check(p.round >= renewal.round && p.round > 0, "%llu, %llu",
	      (unsigned long long)p.round, (unsigned long long)renewal.round);
	ok("holes 11: the herald gets a grant's obituary before the next "
	   "renewal is sent");

	play(LEASE);
	check_int(lease_decode(nodes[2].obituary, nodes[2].obituary_len, &p),
		  0);
	for (int i = 0; i < 2; i++) {
		struct lease_packet lie = p;

		if (i == 0)
			lie.boot--;
		else
			lie.epoch--;
		b.len = 0;
		lease_encode(&b, &lie);
		check_int(hear(0, NULL, b.base, b.len), 0);
		play(LEASE);
		check_int(nodes[0].n_downs, 0);
	}
	free(b.base);
	ok("holes 11: an obituary of another life has no effect");

	isolate(2, true); /* killed */
	nodes[0].n_downs = 0;
	check_int(hear(0, NULL, nodes[2].obituary, nodes[2].obituary_len), 0);
	check_int(nodes[0].n_downs, 1);
	check_int(nodes[0].down.boot, 3);
	check_int(nodes[0].down.epoch, 12);
	check_int(nodes[0].down.cause, LEASE_PROOF);
	ok("holes 30: with proof, a down waits neither for the lease nor for "
	   "SWIM nor for calm");

	apply_down(0, 2);
	nodes[2].life.epoch = 40;
	apply_up(0, 2);
	play(1);
	check_int(hear(0, NULL, nodes[2].obituary, nodes[2].obituary_len), 0);
	play(LEASE / 2);
	check_int(nodes[0].n_downs, 0);
	ok("holes 11: an old obituary that comes again does not end the next "
	   "life");
}

static void hole_12(void)
{
	struct lease_life next;

	world(3);
	next = nodes[2].life;
	check_int(lease_may_come_up(nodes[0].l, now, &next), -EALREADY);
	next.boot = 4;
	next.life.b[0] = 4;
	next.host[5] = 1; /* another machine or address */
	check_int(lease_may_come_up(nodes[0].l, now, &next), -EAGAIN);
	play(10 * LEASE);
	check_int(lease_may_come_up(nodes[0].l, now, &next), -EAGAIN);
	check(held(2), "the living one is not harmed");
	next.boot = 3;
	check_int(lease_may_come_up(nodes[0].l, now, &next), -ESTALE);
	ok("holes 12: a newer boot of a copied state does not end the "
	   "original's life");

	next.boot = 4;
	isolate(2, true);
	play(GRANT);
	check_int(lease_may_come_up(nodes[0].l, now, &next), -EAGAIN);
	play(2 * MARGIN);
	check_int(lease_may_come_up(nodes[0].l, now, &next), 0);
	ok("holes 12: on another host, the node may come up when its old lease "
	   "is over");

	isolate(2, false);
	play(2 * LEASE);
	check(!held(2), "the entry that ends it is on its way");
	next.boot = 5;
	memcpy(next.host, nodes[2].life.host, sizeof(next.host));
	check_int(lease_may_come_up(nodes[0].l, now, &next), -EAGAIN);
	lease_entry_void(nodes[0].l, now, &next.id);
	check_int(lease_may_come_up(nodes[0].l, now, &next), 0);
	ok("holes 12: a node has one life at a time; a newer boot on the same "
	   "host is proof");

	world(3);
	next = nodes[2].life;
	next.boot = 4;
	memset(next.host, 0, sizeof(next.host));
	memset(nodes[2].life.host, 0, sizeof(next.host));
	all_apply_up(2, 50); /* the replicated machine knows no hosts */
	play(LEASE);
	check_int(lease_may_come_up(nodes[0].l, now, &next), -EAGAIN);
	next = nodes[2].life;
	next.life.b[3] = 9;
	check_int(lease_may_come_up(nodes[0].l, now, &next), -ESTALE);
	ok("holes 12: unknown hosts are never the same; two lives with one "
	   "boot mean a copy");

	start(1, 3); /* the copy hears of a life like its own */
	nodes[1].life.life.b[0] = 77;
	all_apply_up(1, 60);
	follow(1, 0, 1, false);
	play(LEASE);
	check_int(nodes[1].n_renewals, 0);
	check(!held(1), "not its life");
	ok("holes 12: a copy does not take the original's life for its own");
}

static void forgotten(void)
{
	struct lease_life next;

	world(3);
	next = nodes[2].life;
	next.life.b[0] = 9;
	isolate(2, true);
	apply_down(0, 2);
	check_int(lease_may_come_up(nodes[0].l, now, &next), -ESTALE);
	for (int is_gone = 0; is_gone < 2; is_gone++) {
		lease_forget(nodes[0].l, &next.id, is_gone);
		check_int(lease_may_come_up(nodes[0].l, now, &next), 0);
		lease_entry_void(nodes[0].l, now, &next.id);
	}
	ok("a node that the log has forgotten may come up with any boot");
}

static void own_restart(void)
{
	world(1);
	nodes[0].raft.is_leader = nodes[0].raft.is_ready = false;
	struct lease_life old = nodes[0].life;

	start(0, 4);
	memset(nodes[0].life.host, 9, sizeof(old.host)); /* rebooted */
	lease_on_up(nodes[0].l, now, &old, &nodes[0].out);
	collect(0);
	follow(0, 0, 2, true);
	check(!held(0), "that is another life");
	check_int(lease_may_come_up(nodes[0].l, now, &nodes[0].life), 0);
	all_apply_up(0, 20);
	check(held(0), "at once");
	ok("a sole voter takes over from its own former life at once, even "
	   "after a reboot");
}

static void hole_13(void)
{
	world(5);
	play(LEASE);
	nodes[4].stopped = true; /* killed; its herald reaches only node 3 */
	cut[3][0] = cut[0][3] = true;
	check_int(hear(3, NULL, nodes[4].obituary, nodes[4].obituary_len), 0);
	play(LEASE / 2);
	check_int(nodes[0].n_downs, 0);
	/* Node 1 is elected, and 3 tells it at once. */
	for (unsigned i = 0; i < 4; i++)
		follow(i, 1, 2, true);
	play(1);
	check_int(nodes[1].n_downs, 1);
	check_int(nodes[1].down.cause, LEASE_PROOF);
	/* This down entry is lost together with its leader. */
	for (unsigned i = 0; i < 4; i++)
		follow(i, 2, 3, true);
	play(1);
	check_int(nodes[2].n_downs, 1);
	for (unsigned i = 0; i < 4; i++)
		apply_down(i, 4);
	memset(sent_of_kind, 0, sizeof(sent_of_kind));
	for (unsigned i = 0; i < 4; i++)
		follow(i, 0, 4, true);
	play(4 * LEASE);
	check_int(sent_of_kind[LEASE_OBITUARY], 0);
	ok("holes 13: an obituary is sent to each new leader until the down is "
	   "applied");

	world(3);
	check_int(hear(1, NULL, nodes[0].obituary, nodes[0].obituary_len), 0);
	nodes[1].leader_died = false;
	check_int(hear(1, NULL, nodes[0].obituary, nodes[0].obituary_len), 0);
	check(!nodes[1].leader_died, "said once");
	check_int(hear(2, NULL, nodes[1].obituary, nodes[1].obituary_len), 0);
	check(!nodes[2].leader_died, "not the leader");
	check_int(hear(2, NULL, nodes[0].obituary, nodes[0].obituary_len), 0);
	check(nodes[2].leader_died, "that is the leader's");
	ok("holes 19: the leader's obituary is reported, once");
}

static void stops(void)
{
	for (int is_stopped = 0; is_stopped <= 1; is_stopped++) {
		world(4);
		play(LEASE);
		nodes[3].stopped = true;
		if (is_stopped)
			lease_mark_stopped(nodes[3].obituary);
		check_int(
			hear(2, NULL, nodes[3].obituary, nodes[3].obituary_len),
			0);
		play(LEASE / 2); /* node 2 passes it on */
		check_int(nodes[0].n_downs, 1);
		check_int(nodes[0].down.was_stopped, is_stopped);
	}
	ok("an obituary says whether the daemon was stopped on purpose");
}

static void returns(void)
{
	for (int is_stopped = 0; is_stopped <= 1; is_stopped++) {
		world(4);
		play(LEASE);
		nodes[3].stopped = true;
		lease_mark_returning(nodes[3].obituary, true);
		if (is_stopped)
			lease_mark_stopped(nodes[3].obituary);
		uint64_t left_ms = lease_until_ms(nodes[3].l) - now;

		check_int(
			hear(2, NULL, nodes[3].obituary, nodes[3].obituary_len),
			0);
		play(left_ms);
		check_int(nodes[0].n_downs, 0);
		play(LEASE / 2);
		check_int(nodes[0].n_downs, 1);
		check_int(nodes[0].down.cause, LEASE_PROOF);
		check_int(nodes[0].down.was_stopped, is_stopped);
	}
	ok("a daemon that may return is declared down when its lease has "
	   "ended");
}

static void unknown_obituaries(void)
{
	struct lease_packet p = {
		.kind = LEASE_OBITUARY, .id.b = {9}, .boot = 1, .epoch = 500};
	struct buf b = {0};

	world(2);
	for (unsigned i = 0; i < LEASE_OBITS_MAX; i++, p.boot++) {
		b.len = 0;
		lease_encode(&b, &p);
		check_int(hear(0, NULL, b.base, b.len), 0);
	}
	b.len = 0;
	lease_encode(&b, &p);
	check_int(hear(0, NULL, b.base, b.len), -ENOSPC);
	play(60001);
	check_int(hear(0, NULL, b.base, b.len), 0);
	free(b.base);
	ok("only a few obituaries of unknown nodes are kept, and not for long");
}

static void grace(void)
{
	world(3);
	nodes[2].life.grace_ms = 5000;
	all_apply_up(2, 20);
	play(LEASE);
	isolate(2, true);
	swim(0, 2, true);
	hear(0, NULL, nodes[2].obituary, nodes[2].obituary_len);
	play(4999);
	check_int(nodes[0].n_downs, 0);
	play(1);
	check_int(nodes[0].n_downs, 1);
	ok("a down waits for the restart grace, with proof or without");
}

static void short_grace(void)
{
	world(3);
	nodes[2].life.grace_ms = 100;
	all_apply_up(2, 20);
	play(LEASE);
	isolate(2, true);
	hear(0, NULL, nodes[2].obituary, nodes[2].obituary_len);
	play(RING_RESERVE_MIN_MS - 1);
	check_int(nodes[0].n_downs, 0);
	play(1);
	check_int(nodes[0].n_downs, 1);
	ok("with a short grace, a proof leaves the time to stop commands");
}

static void log_time(void)
{
	world(3);
	play(100 * LEASE);
	struct lease *l = nodes[1].l;
	uint64_t term = nodes[1].raft.term, told_ms = lease_log_ms(l, now);

	check(told_ms > LEASE, "the grants tell the log's time");
	lease_on_entry_time(l, now, 5, term);
	check_int(lease_log_ms(l, now), told_ms);
	lease_on_entry_time(l, now, 5, term + 1);
	check_int(lease_log_ms(l, now), 5);
	ok("the log's time follows a later leader that is behind");
}

static void long_grace(void)
{
	world(3);
	nodes[2].life.grace_ms = 20 * LEASE;
	all_apply_up(2, 20);
	play(LEASE);
	isolate(2, true);
	swim(0, 2, true);
	play(20 * LEASE - 1);
	check_int(nodes[0].n_downs, 0);
	play(1);
	check_int(nodes[0].n_downs, 1);
	ok("a down also waits for a grace that is longer than any silence");
}

/* ---- Bytes ---- */

static void wire(void)
{
	static const size_t sizes[LEASE_N_KINDS] = {0, 69, 107, 17, 25, 41, 41};
	static const struct gossip_id ids[] = {
		{.b = {1}}, {.b = {2}}, {.b = {3}}};
	struct buf lives = {0};

	lease_put_lives(&lives, &ids[0], &ids[1]);
	lease_put_lives(&lives, &ids[2], &ids[2]);
	for (unsigned kind = 1; kind < LEASE_N_KINDS; kind++) {
		struct lease_packet p = {.kind = (enum lease_kind)kind,
					 .hops = 1,
					 .word = true,
					 .id.b = {1, 2, 3},
					 .boot = 4,
					 .epoch = 5,
					 .number = 6,
					 .duration_ms = LEASE_MS_MAX,
					 .next_ms = 7,
					 .log_ms = 11,
					 .changed = 12,
					 .applied = 13,
					 .term = 8,
					 .round = 9,
					 .server = 10,
					 .lives = lives.base,
					 .lives_len = lives.len};
		bool has_lives = kind == LEASE_RENEWAL || kind == LEASE_GRANT;
		struct lease_packet got;
		struct buf b = {0};
		char name[16];

		lease_encode(&b, &p);
		check_int(b.len, sizes[kind]);
		snprintf(name, sizeof(name), "lease-%u", kind);
		check_golden(name, b.base, b.len);
		check_int(lease_decode(b.base, b.len, &got), 0);
		check_int(got.kind, kind);
		for (size_t len = 0; len < b.len; len++)
			check_int(lease_decode(b.base, len, &got),
				  has_lives && (len == b.len - 17 ||
						len == b.len - 50)
					  ? 0
					  : -EBADMSG);
		buf_u8(&b, 0);
		check_int(lease_decode(b.base, b.len, &got), -EBADMSG);
		free(b.base);
	}
	free(lives.base);
	ok("wire: each kind is read as it was written, and refused if shorter "
	   "or longer");
}

static void refuse(struct lease_packet p, const struct gossip_id *from)
{
	struct buf b = {0};

	lease_encode(&b, &p);
	check_int(hear(0, from, b.base, b.len), -EBADMSG);
	free(b.base);
}

/* Node 1 sends a renewal for these lives, which must be refused. */
static void refuse_lives(const uint8_t *lives, size_t len, uint8_t hops)
{
	const struct lease_packet p = {.kind = LEASE_RENEWAL,
				       .hops = hops,
				       .number = 1,
				       .lives = lives,
				       .lives_len = len};

	refuse(p, &nodes[1].life.id);
}

static void wire_lies(void)
{
	struct lease_packet p = {.kind = LEASE_GRANT};
	const struct gossip_id *one = &nodes[0].life.id;
	const struct gossip_id *two = &nodes[1].life.id;
	struct buf lives = {0};

	world(2);
	refuse(p, two);
	p.duration_ms = LEASE_MS_MAX + 1;
	refuse(p, two);
	refuse((struct lease_packet){.kind = LEASE_OBITUARY}, two);
	refuse((struct lease_packet){.kind = LEASE_N_KINDS}, two);
	refuse_lives(NULL, 0, 0);
	lease_put_lives(&lives, two, one); /* in the wrong order */
	refuse_lives(lives.base, lives.len, 1);
	lives.len = 0;
	lease_put_lives(&lives, one, two);
	refuse_lives(lives.base, lives.len, 0);
	lease_put_lives(&lives, two, two); /* twice */
	refuse_lives(lives.base, lives.len, 1);
	lives.len = 0;
	lease_put_lives(&lives, one, one);
	refuse_lives(lives.base, lives.len, 0);
	p = (struct lease_packet){.kind = LEASE_CONFIRM};
	refuse(p, NULL);
	refuse(p, one);
	ok("wire: messages with values out of range, or from a wrong sender, "
	   "are refused");

	/* Grants that nobody asked for, or that are too old, or for other
	 * nodes. */
	play(LEASE / 4);
	isolate(1, true);
	play(2 * LEASE);
	lives.len = 0;
	lease_put_lives(&lives, two, two);
	p = (struct lease_packet){.kind = LEASE_GRANT,
				  .number = nodes[1].l->number + SENT_MAX,
				  .term = 1,
				  .changed = 11,
				  .duration_ms = LEASE,
				  .lives = lives.base,
				  .lives_len = lives.len};
	for (unsigned i = 0; i < 5; i++) {
		hear_packet(1, 0, &p);
		check(!held(1), "grant %u", i);
		p.number = nodes[1].l->number;
		if (i == 0)
			p.number -= SENT_MAX;
		p.changed = i == 1 ? 10 : i == 2 ? 12 : 11;
		lives.len = 0;
		if (i == 3)
			lease_put_lives(&lives, one, one);
		else
			lease_put_lives(&lives, two, two);
	}
	free(lives.base);
	ok("a grant that does not answer a renewal of this life has no effect");
}

int main(void)
{
	hole_10();
	hole_11();
	hole_12();
	forgotten();
	own_restart();
	hole_13();
	stops();
	returns();
	unknown_obituaries();
	grace();
	short_grace();
	long_grace();
	log_time();
	wire();
	wire_lies();
	world_end();
	free(msgs);
	return 0;
}
