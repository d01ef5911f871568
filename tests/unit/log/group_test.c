/* SPDX-License-Identifier: MIT */
/* A group of several servers. */
#include "ring/disk/wal.h"
#include "ring/log/group_impl.h"
#include "ring/log/wire.h"
#include "tests/unit/log/group_rig.h"

#define ELECTION_PASSED 1500 /* ms after which it must have stepped down */

static uint64_t next_id = 1;

static void test_three(void)
{
	rig_make(3);
	for (unsigned i = 0; i < 3; i++) {
		/* All nodes hear that the last one votes, some a little
		 * later. */
		for (unsigned ms = 0; ms < 5000; ms++)
			if (rig_status(i).n_voters < 3)
				rig_turn();
		struct group_status s = rig_status(i);

		check_int(s.n_voters, 3);
		check_int(s.role, RING_ROLE_VOTER);
		check(s.in_contact && s.has_leader, "node %u", i);
	}
	rig_write(&next_id, 100, 64);
	rig_wait_equal(1000);
	check_int(rig.node[0].m.n, 100);
	ok("three servers elect a leader and replicate");
	rig_end();
}

static void test_restart(void)
{
	rig_make(3);
	rig_write(&next_id, 50, 64);
	unsigned old = rig_wait_leader(1000);
	uint64_t at = rig.now_ms;

	rig_kill(old);
	unsigned l = rig_wait_leader(3000);

	check(l != old, "a dead leader");
	printf("# a new leader after %llu ms\n",
	       (unsigned long long)(rig.now_ms - at));
	rig_write(&next_id, 50, 64);
	rig_start(old, false);
	rig_wait_equal(2000);
	for (unsigned i = 0; i < 3; i++)
		rig_kill(i);
	for (unsigned i = 0; i < 3; i++)
		rig_start(i, false);
	rig_wait_leader(3000);
	rig_write(&next_id, 10, 64);
	rig_wait_equal(1000);
	check_int(rig.node[0].m.n, 110);
	ok("if the leader, or all, are killed and start again, nothing is "
	   "lost");
	rig_end();
}

static unsigned follower(void)
{
	return rig_wait_leader(3000) == 2 ? 1 : 2;
}

static void test_behind(void)
{
	rig_make(3);
	unsigned f = follower();

	rig_cut_off(f, true);
	rig_write(&next_id, 300, 2000);
	rig_run(600);
	check(!rig_status(f).in_contact && !rig_status(f).has_leader,
	      "a cut-off follower is in contact");
	uint64_t term = rig_status(rig_wait_leader(1)).term;

	rig_cut_off(f, false);
	rig_wait_equal(2000);
	check_int(rig.node[f].n_resets, 0);
	check_int(rig_status(rig_wait_leader(1)).term, term);
	ok("a follower that is behind gets the log, and the leader stays");
	rig_end();
}

/* The first segment is still on disk, though most of it is in the store. */
static void test_restart_after_snapshots(void)
{
	rig_make(3);
	rig_write(&next_id, 110, 65536);
	rig_wait_equal(5000);
	for (unsigned i = 0; i < 3; i++)
		rig_kill(i);
	for (unsigned i = 0; i < 3; i++) {
		rig_start(i, false);
		const struct group *g = rig.node[i].g;
		uint64_t kept = tail_bytes(&g->tail, g->tail.first,
					   g->applied_at_snapshot);

		check(kept > TRAILING_BYTES / 2 && kept < TRAILING_BYTES,
		      "%llu bytes", (unsigned long long)kept);
	}
	rig_write(&next_id, 5, 64);
	rig_wait_equal(5000);
	for (unsigned i = 0; i < 3; i++)
		check_int(rig.node[i].n_resets, 0);
	ok("a start loads only the end of the log that is behind the snapshot");
	rig_end();
}

/* A node so far behind that it needs the content of a snapshot. */
static void test_far_behind(void)
{
	rig.snapshot_entries = 50;
	rig.trailing_entries = 10;
	rig_make(3);
	unsigned f = follower();

	rig.node[f].store_delay = 200;
	rig_write(&next_id, 49, 3000);
	rig_cut_off(f, true);
	rig_write(&next_id, 1000, 3000);
	rig_cut_off(f, false);
	/* The node must apply enough entries to take a snapshot of its own. */
	rig_wait_equal(20000);
	check(rig.node[f].n_resets > 0, "no snapshot was sent");
	rig_write(&next_id, 200, 3000);
	rig_wait_equal(5000);
	rig_kill(f);
	rig_start(f, false);
	check(rig.node[f].m.n > 300, "only %llu entries at the start",
	      (unsigned long long)rig.node[f].m.n);
	rig_write(&next_id, 5, 64);
	rig_wait_equal(2000);
	ok("holes 17: a follower that is far behind gets a snapshot, and can "
	   "start from it");
	rig_end();
}

/* The copy takes long. Meanwhile the leader goes on writing, and takes
 * snapshots. */
static void test_far_behind_under_load(void)
{
	rig.snapshot_entries = 50;
	rig.trailing_entries = 10;
	rig.bulk_bytes_per_ms = 500;
	rig_make(3);
	unsigned f = follower();

	rig_cut_off(f, true);
	rig_write(&next_id, 600, 3000);
	rig_cut_off(f, false);
	size_t before = rig.node[rig_wait_leader(1)].sent_bulk;

	for (unsigned i = 0; i < 150; i++)
		rig_write(&next_id, 1, 500);
	rig_wait_equal(30000);
	size_t sent = rig.node[rig_wait_leader(1)].sent_bulk - before;

	printf("# bulk bytes sent: %zu for %u of content\n", sent, 512 * 3000);
	check(sent < 6 * 512 * 3000, "sent again and again");
	/* There is a second one if the first was begun while the node was cut
	 * off. */
	check(rig.node[f].n_resets == 1 || rig.node[f].n_resets == 2,
	      "%u times", rig.node[f].n_resets);
	ok("holes 17: a snapshot is sent once, however long it takes (libraft "
	   "6)");
	rig_end();
}

/* A new node reaches only the leader, which commits all the time, and whose
 * disk needs some time to read the store. */
static void test_new_reader(void)
{
	rig.snapshot_entries = 50;
	rig.trailing_entries = 10;
	rig_make(3);
	rig_write(&next_id, 200, 64);
	unsigned l = rig_wait_leader(1000), ms = 0;

	rig.has_readers = true;
	rig_add(false);
	for (unsigned i = 0; i < 3; i++)
		rig.cut[i][3] = rig.cut[3][i] = i != l;
	while (rig.node[3].n_resets == 0 && ms++ < 20000) {
		rig.node[l].store_hangs = ms % 20 != 0;
		rig_propose(l, next_id++, 64);
		rig_turn();
	}
	printf("# a store after %u ms\n", ms);
	check(rig.node[3].n_resets > 0, "no store");
	ok("a busy leader sends its store to a node that reaches no other");
	rig_end();
}

/* A node has received the whole store, but hears of no leader that it could
 * follow. */
static bool hides_leader(unsigned from, unsigned to, bool bulk,
			 const uint8_t *bytes, size_t len)
{
	struct wire_message m;

	(void)from, (void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	group_wire_finish(&m);
	return to != 1 || m.kind != WIRE_FEED;
}

static void test_waiting_reader(void)
{
	struct stat st;
	char path[600];

	rig.snapshot_entries = 50;
	rig.trailing_entries = 10;
	rig_make(1);
	rig_write(&next_id, 200, 64);
	rig.has_readers = true;
	rig.on_send = hides_leader;
	rig_add(false);
	rig_run(1000);
	rig_write(&next_id, 2000, 10000);
	snprintf(path, sizeof(path), "%s/store/keys.db-wal", rig.node[0].dir);
	check_int(stat(path, &st), 0);
	printf("# keys.db-wal has %lld bytes\n", (long long)st.st_size);
	check(st.st_size < 10 << 20, "it grows");
	rig.on_send = NULL;
	rig_wait_equal(20000);
	ok("the sender's store does not grow while the receiver waits");
	rig_end();
}

static void test_wiped(void)
{
	rig.snapshot_entries = 50;
	rig.trailing_entries = 10;
	rig_make(3);
	rig_write(&next_id, 200, 100);
	unsigned f = follower(), l = rig_wait_leader(1000);
	uint64_t old = group_server_id(rig.node[f].g);
	struct group_server s;

	rig_wipe(f);
	rig_start(f, false);
	uint64_t new = group_server_id(rig.node[f].g);

	check(new != old, "the same raft id");
	rig_run(2000);
	check_int(rig.node[f].m.n, 0);
	check_int(rig_status(f).role, RING_ROLE_NONE);
	check(rig_find_server(l, f, &s) && s.server == old, "the old server");
	check_int(group_change(rig.node[l].g, rig.now_ms, GROUP_ADD, new,
			       &rig.node[f].id),
		  -EEXIST);
	rig_change(GROUP_REMOVE, f, old, RING_ROLE_NONE);
	rig_join(f, true);
	rig_wait_equal(2000);
	check_int(rig_status(l).n_voters, 3);
	ok("holes 21: a wiped node is another server; the old one is removed, "
	   "the new one added");
	/* If only the log is lost, the store is not trusted either. */
	char wal[600];

	rig_kill(f);
	snprintf(wal, sizeof(wal), "%s/wal", rig.node[f].dir);
	scratch_remove(wal);
	rig_start(f, false);
	check(group_server_id(rig.node[f].g) != new, "the same raft id");
	check_int(rig.node[f].m.n, 0);
	ok("holes 21: a node that lost its log has a new raft id, and begins "
	   "empty");
	rig_end();
}

static void test_cut_leader(void)
{
	rig_make(3);
	rig_write(&next_id, 20, 64);
	unsigned old = rig_wait_leader(1000);
	uint64_t applied = rig.node[old].m.applied;

	rig_cut_off(old, true);
	/* The outcome is in doubt: the entries may or may not stay in the
	 * log. */
	for (unsigned i = 0; i < 5; i++)
		check_int(rig_propose(old, next_id++, 64), 0);
	rig_run(ELECTION_PASSED);
	check(!rig_status(old).is_leader && !rig_status(old).in_contact,
	      "it leads alone");
	check_int(rig_propose(old, next_id, 64), -EAGAIN);
	check_int(rig.node[old].m.applied, applied);
	unsigned l = rig_wait_leader(3000);

	check(l != old, "no new leader");
	rig_write(&next_id, 20, 64);
	rig_cut_off(old, false);
	rig_wait_equal(3000);
	check_int(rig.node[old].m.n, 40);
	ok("a leader that is cut off steps down; entries that it could not "
	   "replicate are replaced");

	/* These are replicated, but the leader does not know it. The next
	 * leader commits them. */
	l = rig_wait_leader(1000);
	for (unsigned i = 0; i < 3; i++)
		rig.cut[i][l] = true; /* it hears no answers */
	for (unsigned i = 0; i < 5; i++)
		check_int(rig_propose(l, next_id++, 64), 0);
	rig_run(100);
	rig_cut_off(l, true);
	rig_run(100);
	old = l;
	rig_run(ELECTION_PASSED);
	rig_wait_leader(3000);
	rig_cut_off(old, false);
	rig_wait_equal(3000);
	check_int(rig.node[old].m.n, 45);
	ok("entries that a majority has are committed by the next leader");
	rig_end();
}

static void test_roles(void)
{
	struct group_server s;
	uint64_t id = 0;

	rig_make(4);
	unsigned l = rig_wait_leader(1000);
	unsigned f = l == 0 ? 1 : 0, h = l == 3 ? 2 : 3;
	uint64_t server = group_server_id(rig.node[f].g);
	struct group *g = rig.node[l].g;

	check_int(rig_status(l).n_voters, 4);
	check_int(group_change(rig.node[f].g, rig.now_ms, GROUP_REMOVE, server,
			       NULL),
		  -EAGAIN);
	check_int(group_change(g, rig.now_ms, GROUP_TO_VOTER, server, NULL),
		  -EINVAL);
	check_int(group_change(g, rig.now_ms, GROUP_REMOVE, 4711, NULL),
		  -ENOENT);
	check_int(group_change(g, rig.now_ms, GROUP_REMOVE, group_server_id(g),
			       NULL),
		  -EINVAL);
	check_int(group_change(g, rig.now_ms, GROUP_ADD, 4711, &rig.node[f].id),
		  -EEXIST);
	check_int(group_change(g, rig.now_ms, GROUP_TO_STANDBY, server, NULL),
		  0);
	check(rig_status(l).is_changing, "nothing is on its way");
	check_int(group_change(g, rig.now_ms, GROUP_TO_SPARE, server, NULL),
		  -EBUSY);
	rig_change(GROUP_TO_STANDBY, f, server, RING_ROLE_STANDBY);
	rig_run(300); /* it learns of that after the next heartbeat */
	check_int(rig_status(f).role, RING_ROLE_STANDBY);
	check_int(group_campaign(rig.node[f].g, rig.now_ms), -EAGAIN);
	check_int(group_transfer(g, rig.now_ms, server), -ENOENT);
	rig_change(GROUP_REMOVE, f, server, RING_ROLE_NONE);
	rig_run(2000);
	check_int(rig_wait_leader(1), l);
	check(!rig_find_server(l, f, &s), "it is in still");
	ok("there is one change at a time; a removed server disturbs nobody");

	check_int(group_transfer(g, rig.now_ms, 0), 0);
	check_int(rig_propose(l, next_id, 64), -EAGAIN);
	rig_run(100);
	check(rig_wait_leader(500) != l, "it leads still");
	l = rig_wait_leader(500);
	h = l == h ? (h == 3 ? 2 : 3) : h;
	if (h == f)
		h = 1;
	id = group_server_id(rig.node[h].g);
	check_int(group_transfer(rig.node[l].g, rig.now_ms, id), 0);
	rig_run(100);
	check_int(rig_wait_leader(500), h);
	ok("leadership is handed over within 100 ms, to anyone or to a given "
	   "server");

	/* There is proof that the leader is dead (rule 19). */
	l = h;
	uint64_t at = rig.now_ms;

	for (unsigned i = 0; i < 4; i++)
		if (i != l && i != f)
			h = i;
	rig_kill(l);
	check_int(group_campaign(rig.node[h].g, rig.now_ms), 0);
	rig_wait_leader(100);
	check_int(rig_wait_leader(1), h);
	printf("# leader %llu ms after the proof\n",
	       (unsigned long long)(rig.now_ms - at));
	ok("holes 19: with proof that the leader is dead, a voter stands for "
	   "election at once");
	rig_end();
}

/* Changes of the configuration in the middle of a message: each one must be
 * noted at its own index. */
static void test_changes_in_a_batch(void)
{
	rig_make(4);
	unsigned l = rig_wait_leader(1000), f = l == 2 ? 1 : 2;
	unsigned x = l == 3 ? 0 : 3;
	uint64_t server = group_server_id(rig.node[x].g);

	rig_cut_off(f, true);
	for (unsigned i = 0; i < 3; i++) {
		rig_write(&next_id, 5, 64);
		rig_change(GROUP_TO_STANDBY, x, server, RING_ROLE_STANDBY);
		rig_write(&next_id, 5, 64);
		rig_change(GROUP_TO_VOTER, x, server, RING_ROLE_VOTER);
	}
	rig_write(&next_id, 5, 64);
	rig_cut_off(f, false);
	rig_wait_equal(3000);
	l = rig_wait_leader(1000);
	check_int(group_transfer(rig.node[l].g, rig.now_ms,
				 group_server_id(rig.node[f].g)),
		  0);
	rig_run(200);
	check_int(rig_wait_leader(100), f);
	check(!rig_status(f).is_changing, "a change is on its way for ever");
	rig_change(GROUP_TO_STANDBY, x, server, RING_ROLE_STANDBY);
	ok("a leader that has caught up over several changes can make another "
	   "one");
	rig_end();
}

static void test_large_entries(void)
{
	rig.bulk_bytes_per_ms = 1000; /* 1 MB takes a second */
	rig_make(3);
	rig_write(&next_id, 1, 64);
	uint64_t term = rig_status(rig_wait_leader(1)).term;

	rig_write(&next_id, 12, 1 << 20);
	rig_write(&next_id, 10, 64);
	check_int(rig_status(rig_wait_leader(1)).term, term);
	rig_wait_equal(60000);
	check_int(rig_status(rig_wait_leader(1)).term, term);
	ok("holes 20: heartbeats overtake large entries on a slow line");
	rig_end();
}

static void test_stopped_peer(void)
{
	rig_make(3);
	unsigned l = rig_wait_leader(1000), f = follower();

	rig_write(&next_id, 10, 64);
	rig.node[f].paused = true;
	size_t before = rig.sent[l][f];

	rig_write(&next_id, 400, 100000);
	rig_run(5000);
	size_t sent = rig.sent[l][f] - before;

	printf("# sent to a stopped peer: %zu bytes of %u\n", sent,
	       400 * 100000);
	check(sent < (8u << 20), "%zu bytes", sent);
	rig.node[f].paused = false;
	rig_wait_equal(20000);
	ok("holes 20: a stopped follower costs a few MiB, and catches up "
	   "later");
	rig_end();
}

/* ---- Votes ---- */

static unsigned n_votes_seen;

static void copy_file(const char *from, const char *to)
{
	static char bytes[1 << 16];
	FILE *in = fopen(from, "r"), *out = fopen(to, "w");
	size_t n;

	check(in != NULL && out != NULL, "%s", from);
	while ((n = fread(bytes, 1, sizeof(bytes), in)) > 0)
		check_int(fwrite(bytes, 1, n, out), n);
	fclose(in);
	fclose(out);
}

/* The term and vote that node i would find if it were killed and started
 * now. */
static struct wal_found look_at_disk(unsigned i)
{
	char dir[300], from[600], to[600], errmsg[RING_ERRMSG_SIZE];
	struct wal_config config = {.dir = dir,
				    .cluster = {{9}},
				    .node = rig.node[i].id,
				    .segment_bytes = WAL_SEGMENT_BYTES};
	struct wal_found found;
	struct wal *w;

	snprintf(dir, sizeof(dir), "%s/look", scratch_dir);
	mkdir(dir, 0700);
	snprintf(to, sizeof(to), "%s/wal", dir);
	mkdir(to, 0700);
	snprintf(from, sizeof(from), "%s/wal/%016x.seg", rig.node[i].dir, 1);
	snprintf(to, sizeof(to), "%s/wal/%016x.seg", dir, 1);
	copy_file(from, to);
	int rc = wal_open(&config, false, &w, &found, errmsg);

	check(rc == 0, "%s", errmsg);
	wal_close(w);
	scratch_remove(dir);
	return found;
}

/* When a vote is requested or given, or a term is mentioned, it must be on
 * disk. */
static bool check_vote(unsigned from, unsigned to, bool bulk,
		       const uint8_t *bytes, size_t len)
{
	struct wire_message m;
	uint64_t term = 0, vote = 0;

	(void)bulk;
	check_int(group_wire_decode(&m, bytes, len), 0);
	if (m.kind == RAFT_REQUEST_VOTE && !m.raft.request_vote.pre_vote) {
		term = m.raft.request_vote.term;
		if (m.raft.request_vote.last_log_index > 0)
			vote = m.from; /* otherwise only the term counts */
	} else if (m.kind == RAFT_REQUEST_VOTE_RESULT &&
		   !m.raft.request_vote_result.pre_vote &&
		   m.raft.request_vote_result.vote_granted) {
		term = m.raft.request_vote_result.term;
		vote = group_server_id(rig.node[to].g);
	} else if (m.kind == RAFT_APPEND_ENTRIES_RESULT && rig_random(8) == 0) {
		term = m.raft.append_entries_result.term;
	}
	group_wire_finish(&m);
	if (term == 0)
		return true;
	struct wal_found f = look_at_disk(from);

	check(f.term >= term, "term %llu is told, %llu is on disk",
	      (unsigned long long)term, (unsigned long long)f.term);
	if (vote != 0 && f.term == term)
		check(f.vote == vote, "a vote is given that is not on disk");
	n_votes_seen += vote != 0;
	wal_found_finish(&f);
	return true;
}

/* Let node i look as if it had stood for election n times more, and nobody had
 * heard it. */
static void stand_unheard(unsigned i, uint64_t n)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct wal_config config = {.dir = rig.node[i].dir,
				    .cluster = {{9}},
				    .node = rig.node[i].id,
				    .segment_bytes = WAL_SEGMENT_BYTES};
	uint64_t self = group_server_id(rig.node[i].g);
	struct wal_found found;
	struct wal *w;

	rig_kill(i);
	int rc = wal_open(&config, false, &w, &found, errmsg);

	check(rc == 0, "%s", errmsg);
	check_int(wal_set_vote(w, found.term + n, self), 0);
	check_int(wal_sync(w), 0);
	wal_close(w);
	wal_found_finish(&found);
	rig_start(i, false);
}

static void test_unheard(void)
{
	rig_make(2);
	unsigned l = rig_wait_leader(5000), f = 1 - l;

	rig.cut[l][f] = rig.cut[f][l] = true;
	rig_propose(l, 1, 64);
	rig_run(2000);
	check(rig_leader() < 0, "a leader without a majority");
	stand_unheard(f, 3);
	rig_run(1000);
	rig.cut[l][f] = rig.cut[f][l] = false;
	check_int(rig_wait_leader(5000), l);
	rig_wait_equal(2000);
	check_int(rig.node[f].m.slot[1], 1);
	ok("the server with the longer log is elected, even if the other has "
	   "the higher term");
	rig_end();
}

static void test_votes(void)
{
	rig_make(3);
	for (unsigned i = 0; i < 3; i++)
		rig.node[i].log_delay = 40;
	rig.on_send = check_vote;
	n_votes_seen = 0;
	for (unsigned i = 0; i < 4; i++) {
		unsigned l = rig_wait_leader(5000);

		rig.node[l].paused = true;
		rig_run(1500);
		rig.node[l].paused = false;
		rig_run(300);
	}
	check(n_votes_seen > 6, "%u votes", n_votes_seen);
	rig.on_send = NULL;
	ok("holes 15: terms and votes are on disk before they are sent");

	/* A follower whose disk hangs gives no vote. */
	unsigned l = rig_wait_leader(5000);

	for (unsigned i = 0; i < 3; i++)
		rig.node[i].log_hangs = i != l;
	rig_kill(l);
	rig_run(5000);
	check(rig_leader() < 0, "a leader by votes that are nowhere");
	for (unsigned i = 0; i < 3; i++)
		rig.node[i].log_hangs = false;
	rig_wait_leader(5000);
	ok("holes 15: there is no vote without the disk");
	rig_end();
}

/* When a segment is almost full, the next one is there already. An idle server
 * must not go on asking the disk for it. */
static void test_end_of_segment(void)
{
	unsigned n = 0;

	rig_make(1);
	for (size_t room; (room = rig_status(0).room) >= WAL_SEGMENT_BYTES;)
		rig_write(&next_id, 1,
			  room > WAL_SEGMENT_BYTES + 200000 ? 100000 : 2000);
	for (unsigned i = 0; i < 100; i++) {
		n += group_disk_step(rig.node[0].g, false);
		group_wake(rig.node[0].g, rig.now_ms);
	}
	check(n <= 1, "%u jobs of an idle server", n);
	ok("an idle server leaves the disk alone at the end of a segment");
	rig_end();
}

static void test_slow_disk(void)
{
	rig_make(3);
	rig_write(&next_id, 10, 64);
	unsigned old = rig_wait_leader(1000);

	rig.node[old].log_hangs = true;
	uint64_t at = rig.now_ms;

	for (unsigned i = 0; i < 3; i++)
		check_int(rig_propose(old, next_id++, 64), 0);
	while (rig_wait_leader(5000) == old && rig.now_ms - at < 5000)
		rig_turn();
	check(rig_wait_leader(1000) != old, "it leads with a disk that hangs");
	printf("# handed over after %llu ms\n",
	       (unsigned long long)(rig.now_ms - at));
	check(rig.now_ms - at < 1500, "late");
	rig_run(500);
	check(rig_status(old).stalled && !rig_status(old).in_contact, "mute");
	size_t sent = rig.node[old].sent_bytes;

	rig_write(&next_id, 20, 64);
	rig_run(1000);
	check_int(rig.node[old].sent_bytes, sent);
	rig.node[old].log_hangs = false;
	rig_wait_equal(5000);
	check(!rig_status(old).stalled, "mute still");
	check_int(rig.node[old].m.n, 33);
	ok("holes 16: a leader whose disk hangs hands over, is mute, and comes "
	   "back later");
	rig_end();
}

static void test_all_disks_slow(void)
{
	rig_make(3);
	rig_write(&next_id, 10, 64);
	unsigned old = rig_wait_leader(1000);
	uint64_t term = rig_status(old).term;

	for (unsigned i = 0; i < 3; i++)
		rig.node[i].log_hangs = true;
	check_int(rig_propose(old, next_id++, 64), 0);
	rig_run(20000);
	check(rig_status(old).is_leader && rig_status(old).is_slow, "leads");
	for (unsigned i = 0; i < 3; i++)
		rig.node[i].log_hangs = i == old;
	rig_run(9000);
	check(rig_status(old).is_leader, "handed over to a slow disk");
	check_int(rig_status(old).term, term);
	ok("holes 16: a leader stays if the other disks are slow, too");

	rig_run(3000);
	check(rig_wait_leader(1000) != old, "it leads with a disk that hangs");
	rig.node[old].log_hangs = false;
	rig_wait_equal(5000);
	ok("holes 16: it hands over if only the other disks recover");
	rig_end();
}

static void test_threads(void)
{
	rig.threads = true;
	rig.now_ms = rig_clock_ms();
	rig.snapshot_entries = 50;
	rig.trailing_entries = 10;
	rig_make(3);
	unsigned f = follower();

	/* On a slow disk there may be no snapshot yet: then do it again. */
	for (unsigned i = 0; i < 10 && rig.node[f].n_resets == 0; i++) {
		rig_cut_off(f, true);
		rig_write(&next_id, 300, 2000);
		rig_cut_off(f, false);
		rig_wait_equal(20000);
	}
	check(rig.node[f].n_resets > 0, "no snapshot was sent");
	rig_write(&next_id, 100, 2000);
	rig_wait_equal(20000);
	rig_kill(f);
	rig_start(f, false);
	rig_write(&next_id, 10, 64);
	rig_wait_equal(20000);
	ok("a snapshot is installed with real disks and threads, too");
	rig_end();
}

static void body(uint64_t seed)
{
	static void (*const tests[])(void) = {
		test_three,	     test_restart,
		test_behind,	     test_restart_after_snapshots,
		test_far_behind,     test_far_behind_under_load,
		test_new_reader,     test_waiting_reader,
		test_wiped,	     test_cut_leader,
		test_roles,	     test_changes_in_a_batch,
		test_large_entries,  test_stopped_peer,
		test_unheard,	     test_votes,
		test_end_of_segment, test_slow_disk,
		test_all_disks_slow, test_threads};

	rig_run_tests(seed, tests, sizeof(tests) / sizeof(tests[0]));
}

int main(int argc, char **argv)
{
	return scratch_run(body, check_seed(argc, argv));
}
