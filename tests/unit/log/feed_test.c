/* SPDX-License-Identifier: MIT */
/* The tree of readers: only ring/log/feed.c, over a network that loses, repeats
 * and reorders messages, with feeders that die, stop and are cut off. Instead
 * of the raft library, there is a leader that appends entries, and two
 * followers that have the same ones. */
#include "ring/log/feed.h"

#include <string.h>

#include "gossip/base/util.h"
#include "tests/unit/check.h"

#define NODES	300
#define SERVERS 3 /* 0 leads */
#define HISTORY 100000

struct node {
	struct feed feed;
	struct tail tail;
	struct gossip_id id;
	uint64_t commit;
	bool is_dead, is_stopped;
	uint64_t n_copies, n_sent;
	unsigned n_tries;
};

struct message {
	uint64_t at_ms;
	unsigned from, to;
	struct feed_send send;
	struct feed_entries head;
	uint64_t *entries; /* only their terms */
	struct message *next;
};

static struct {
	uint64_t seed, now_ms, term, last;
	unsigned n, leader, loss, repeats, delay_ms; /* of 1000 */
	bool has_large; /* large ones take a lane, free at lane_ms */
	uint64_t lane_ms[NODES][NODES];
	uint64_t terms[HISTORY];
	struct node nodes[NODES];
	struct message *queue;
	bool cut[NODES][NODES];
} w;

static unsigned below(unsigned n)
{
	return n ? (unsigned)(check_random(&w.seed) % n) : 0;
}

static struct gossip_id id_of(unsigned i)
{
	return (struct gossip_id){{1, (uint8_t)(i >> 8), (uint8_t)i}};
}

static unsigned find(const struct gossip_id *id)
{
	return id->b[1] * 256u + id->b[2];
}

static struct feed_log log_of(unsigned i)
{
	struct node *n = &w.nodes[i];
	uint64_t last = n->tail.first + n->tail.n - 1;
	unsigned other = 1 + below(SERVERS - 1);

	if (i != w.leader || w.nodes[other].is_dead || other == i)
		other = SERVERS;
	return (struct feed_log){.tail = &n->tail,
				 .commit = n->commit,
				 .last = last,
				 .last_term = tail_term(&n->tail, last),
				 .leads = i == w.leader,
				 .other = other < SERVERS ? &w.nodes[other].id
							  : NULL};
}

/* ---- What raft does with entries ---- */

static void put(struct tail *t, uint64_t index, uint64_t term)
{
	static const uint8_t bytes[20000];

	tail_put(t, index, term, 1, bytes,
		 w.has_large && index % 50 == 0 ? sizeof(bytes) : 8);
}

static void append(unsigned i, uint64_t prev, uint64_t prev_term,
		   const uint64_t *terms, uint64_t n, uint64_t commit)
{
	struct node *node = &w.nodes[i];

	if (prev > node->commit)
		check(tail_term(&node->tail, prev) == prev_term, "a gap");
	for (uint64_t k = 0; k < n; k++) {
		uint64_t index = prev + 1 + k;

		if (index <= node->commit)
			continue;
		check(terms[k] == w.terms[index], "another's entry");
		put(&node->tail, index, terms[k]);
	}
	if (commit > prev + n)
		commit = prev + n;
	if (commit > node->commit)
		node->commit = commit;
}

/* ---- The network ---- */

/* When does a message arrive? Large ones go one after the other. */
static uint64_t arrival(unsigned from, const struct feed_send *s)
{
	const struct tail *t = &w.nodes[from].tail;
	uint64_t *lane = &w.lane_ms[from][find(&s->to)];

	if (!s->is_bulk)
		return w.now_ms + 1 + below(w.delay_ms);
	if (*lane < w.now_ms)
		*lane = w.now_ms;
	*lane += tail_bytes(t, s->first - 1, s->first + s->n - 1) / 1000;
	return *lane + 1;
}

static void enqueue(unsigned from, const struct feed_send *s)
{
	struct node *node = &w.nodes[from];
	struct message *m = xcalloc(1, sizeof(*m));

	*m = (struct message){.at_ms = arrival(from, s),
			      .from = from,
			      .to = find(&s->to),
			      .send = *s,
			      .next = w.queue};
	if (s->what == FEED_ENTRIES) {
		m->head = (struct feed_entries){.sign = node->feed.sign,
						.commit = node->commit,
						.prev = s->first ? s->first - 1
								 : 0,
						.n = s->n,
						.bytes = s->n * 8};
		m->head.prev_term = tail_term(&node->tail, m->head.prev);
		m->entries = xcalloc(s->n + 1, sizeof(uint64_t));
		for (uint64_t k = 0; k < s->n; k++)
			m->entries[k] = tail_term(&node->tail, s->first + k);
	}
	w.queue = m;
}

static void send_all(unsigned from, const struct feed_out *out)
{
	for (size_t i = 0; i < out->n; i++) {
		const struct feed_send *s = &out->sends[i];

		check(find(&s->to) < w.n && find(&s->to) != from, "to whom");
		w.nodes[from].n_sent += s->what == FEED_ENTRIES;
		if (below(1000) >= w.loss)
			enqueue(from, s);
		if (below(1000) < w.repeats)
			enqueue(from, s);
	}
}

/* Copy the whole store, or nothing. */
static void copy(unsigned from, unsigned to)
{
	struct node *f = &w.nodes[from], *t = &w.nodes[to];

	if (f->commit <= t->commit)
		return;
	tail_restart(&t->tail, f->commit + 1, w.terms[f->commit]);
	t->commit = f->commit;
	t->n_copies++;
}

static void take(const struct message *m, struct feed_out *out)
{
	struct node *n = &w.nodes[m->to];
	struct feed_log log = log_of(m->to);
	const struct gossip_id *from = &w.nodes[m->from].id;

	switch (m->send.what) {
	case FEED_ASK:
		feed_on_ask(&n->feed, w.now_ms, from, m->from + 1, &m->send.ask,
			    &log, out);
		break;
	case FEED_REFUSAL:
		feed_on_refusal(&n->feed, w.now_ms, from, &m->send.other, &log,
				out);
		break;
	case FEED_ENTRIES:
		if (feed_on_entries(&n->feed, w.now_ms, from, &m->head, &log,
				    out) == FEED_TAKE)
			append(m->to, m->head.prev, m->head.prev_term,
			       m->entries, m->head.n, m->head.commit);
		break;
	case FEED_COPY:
		copy(m->from, m->to);
		break;
	}
}

static void deliver(void)
{
	struct message **at = &w.queue, *due = NULL;

	while (*at != NULL) {
		struct message *m = *at;

		if (m->at_ms > w.now_ms || w.nodes[m->to].is_stopped) {
			at = &m->next;
			continue;
		}
		*at = m->next;
		m->next = due;
		due = m;
	}
	while (due != NULL) {
		struct message *m = due;
		struct feed_out out = {0};

		due = m->next;
		if (!w.nodes[m->to].is_dead && !w.cut[m->from][m->to])
			take(m, &out);
		send_all(m->to, &out);
		free(m->entries);
		free(m);
	}
}

/* ---- Nodes ---- */

/* Servers hear the leader. A node that hears of none tries to follow others:
 * servers and all that live, in turns. */
static void turn(unsigned i)
{
	struct node *n = &w.nodes[i];
	struct feed_out out = {0};
	struct feed_log log = log_of(i);
	struct feed_sign sign = {.term = w.term,
				 .ms = w.now_ms,
				 .server = w.leader + 1,
				 .leader = id_of(w.leader)};

	if (i < SERVERS && !w.nodes[w.leader].is_dead && !w.cut[w.leader][i]) {
		feed_on_sign(&n->feed, w.now_ms, &sign, true);
		append(i, n->commit, tail_term(&n->tail, n->commit),
		       w.terms + n->commit + 1, w.last - n->commit, w.last);
	}
	if (w.now_ms % 50 == i % 50 && w.now_ms - n->feed.sign_at_ms > 300) {
		unsigned other = ++n->n_tries % 2 ? below(SERVERS)
						  : n->n_tries / 2 % w.n;

		if (other != i && !w.nodes[other].is_dead)
			feed_follow(&n->feed, w.now_ms, &w.nodes[other].id,
				    &log, &out);
	}
	log = log_of(i);
	feed_run(&n->feed, w.now_ms, &log, &out);
	check(n->feed.n_readers <= FEED_READERS, "too many readers");
	send_all(i, &out);
}

static void run(unsigned ms, unsigned entries)
{
	for (; ms > 0; ms--) {
		w.now_ms++;
		for (unsigned k = 0; k < entries; k++)
			w.terms[++w.last] = w.term;
		deliver();
		for (unsigned i = 0; i < w.n; i++)
			if (!w.nodes[i].is_dead && !w.nodes[i].is_stopped)
				turn(i);
	}
}

static void finish(void)
{
	for (unsigned i = 0; i < w.n; i++)
		tail_finish(&w.nodes[i].tail);
	while (w.queue != NULL) {
		struct message *m = w.queue;

		w.queue = m->next;
		free(m->entries);
		free(m);
	}
}

static void start_node(unsigned i)
{
	tail_finish(&w.nodes[i].tail);
	w.nodes[i] = (struct node){.id = id_of(i), .tail.first = 1};
}

static void start(unsigned n)
{
	uint64_t seed = w.seed;

	memset(&w, 0, sizeof(w));
	w.seed = seed;
	w.now_ms = 10000;
	w.term = 1;
	w.n = n;
	w.delay_ms = 3;
	for (unsigned i = 0; i < n; i++)
		start_node(i);
}

/* Wait until all nodes have all entries. Gives the number of ms. */
static unsigned wait_even(unsigned most_ms, const char *when)
{
	for (unsigned ms = 0; ms <= most_ms; ms++) {
		unsigned n = 0;

		for (unsigned i = 0; i < w.n; i++)
			n += w.nodes[i].is_dead || w.nodes[i].commit == w.last;
		if (n == w.n)
			return ms;
		run(1, 0);
	}
	for (unsigned i = 0; i < w.n; i++)
		check(w.nodes[i].is_dead || w.nodes[i].commit == w.last,
		      "%s: node %u has %llu of %llu", when, i,
		      (unsigned long long)w.nodes[i].commit,
		      (unsigned long long)w.last);
	return most_ms;
}

/* ---- Tests ---- */

static void test_tree(void)
{
	start(NODES);
	run(2000, 1);
	wait_even(5000, "at first");
	uint64_t sent = w.nodes[0].n_sent;

	run(2000, 1);
	check_int(w.nodes[0].n_sent, sent);
	check_int(w.nodes[0].feed.n_readers, 0);
	w.terms[++w.last] = w.term;
	unsigned ms = wait_even(100, "one entry");

	ok("300 nodes read in a tree, and none from the leader; an entry is "
	   "everywhere after %u ms",
	   ms);
	finish();
}

static void test_death(void)
{
	start(60);
	run(2000, 1);
	wait_even(5000, "at first");
	for (unsigned round = 0; round < 20; round++) {
		unsigned i = SERVERS + below(w.n - SERVERS);

		if (round % 2)
			start_node(i);
		else
			w.nodes[i].is_dead = true;
		run(below(500), 2);
	}
	run(3000, 1);
	wait_even(3000, "after deaths");
	ok("a node that loses its feeder takes another one, and goes on at its "
	   "index");
	finish();
}

static void test_bad_network(void)
{
	start(40);
	w.loss = 100;
	w.repeats = 100;
	w.delay_ms = 30;
	run(10000, 3);
	w.loss = w.repeats = 0;
	run(3000, 0);
	wait_even(5000, "when it is good again");
	ok("lost, repeated and reordered messages leave no gap");
	finish();
}

/* Node 5 is connected to node 4 only, or to the leader only. */
static void test_one_link(unsigned to)
{
	start(30);
	for (unsigned i = 0; i < w.n; i++)
		w.cut[5][i] = w.cut[i][5] = i != to;
	run(8000, 1);
	wait_even(8000, "with one link");
	uint64_t least = w.last;

	for (unsigned i = 0; i < 5000; i++) {
		run(1, 1);
		if (w.last - w.nodes[5].commit > w.last - least)
			least = w.nodes[5].commit;
	}
	check(w.last - w.nodes[5].commit < 200, "it falls behind");
	ok("a node that reaches only %s reads through it",
	   to == 0 ? "the leader" : "one other");
	finish();
}

/* A follower that is cut off from the leader goes on reading. When the leader
 * dies, the others must notice it soon, though they feed each other. */
static void test_leader(void)
{
	start(50);
	run(3000, 1);
	w.cut[0][1] = w.cut[1][0] = true;
	run(3000, 1);
	wait_even(2000, "cut off from the leader alone");
	ok("a follower that is cut off only from the leader goes on reading");
	w.nodes[0].is_dead = true;
	run(3000, 0);
	uint64_t newest = 0;

	for (unsigned i = 1; i < w.n; i++)
		if (w.nodes[i].feed.sign_at_ms > newest)
			newest = w.nodes[i].feed.sign_at_ms;
	check(w.now_ms - newest > 2000, "it is believed in");
	w.leader = 2;
	w.term++;
	w.cut[0][1] = w.cut[1][0] = false;
	run(3000, 1);
	wait_even(3000, "the next leader");
	check_int(w.nodes[2].feed.n_readers, 0);
	ok("a dead leader is soon noticed; all hear of the next one, which "
	   "feeds nobody");
	finish();
}

/* The last entries of node 7 were never committed, and others have replaced
 * them. */
static void test_conflict(void)
{
	uint64_t index;

	start(10);
	w.term = 3;
	run(3000, 1);
	wait_even(3000, "at first");
	w.nodes[7].is_stopped = true;
	index = w.nodes[7].commit;
	for (unsigned k = 1; k <= 5; k++)
		put(&w.nodes[7].tail, index + k, 2);
	run(1000, 1);
	w.nodes[7].is_stopped = false;
	run(2000, 1);
	wait_even(3000, "after another's entries");
	ok("entries that were never committed are replaced");
	finish();
}

/* If small messages overtook large ones, a reader would never be complete. */
static void test_large(void)
{
	start(20);
	w.has_large = true;
	run(5000, 1);
	unsigned ms = wait_even(5000, "with large entries");

	ok("large entries on a slow line delay nobody for long: %u ms", ms);
	finish();
}

/* Feed the only reader until the window is full. Gives the number of
 * entries. */
static uint64_t feed_all(struct feed *f, const struct feed_log *log)
{
	uint64_t n = 0;
	bool more = true;

	while (more) {
		struct feed_out out = {0};

		more = feed_run(f, 1000, log, &out) == 1000;
		for (size_t i = 0; i < out.n; i++)
			n += out.sends[i].n;
	}
	return n;
}

/* A reader learns with the next message that an entry is committed. */
static void test_window(void)
{
	static const uint8_t bytes[60000];
	struct tail t = {0};
	struct feed f = {0};
	struct feed_out out = {0};
	struct feed_sign sign = {.term = 1, .ms = 1};
	struct feed_ask ask = {.is_urgent = true};
	struct gossip_id reader = {.b = {1}};

	tail_restart(&t, 1, 0);
	for (uint64_t i = 1; i <= 40; i++)
		tail_put(&t, i, 1, 0, bytes, sizeof(bytes));
	const struct feed_log log = {
		.tail = &t, .commit = 40, .last = 40, .last_term = 1};

	feed_on_sign(&f, 1000, &sign, true);
	feed_on_ask(&f, 1000, &reader, 7, &ask, &log, &out);
	uint64_t n = feed_all(&f, &log);
	check(n > 0 && n < 40, "%d at once", (int)n);
	ask.last = n;
	ask.last_term = 1;
	feed_on_ask(&f, 1000, &reader, 7, &ask, &log, &out);
	check(feed_all(&f, &log) > 0, "nothing comes after a full window");
	tail_finish(&t);
	ok("a reader acknowledges what it has, even if it is not committed "
	   "there yet");
}

/* The reader has asked another feeder in between, or has missed a frame. */
static void test_backlog(bool has_left)
{
	static const uint8_t bytes[60000];
	struct tail t = {0};
	struct feed f = {0};
	struct feed_out out = {0};
	struct feed_ask ask = {.is_urgent = true, .is_anew = true};
	struct gossip_id reader = {.b = {1}};
	const struct feed_log log = {
		.tail = &t, .commit = 10, .last = 10, .last_term = 1};

	tail_restart(&t, 1, 0);
	for (uint64_t i = 1; i <= log.last; i++)
		tail_put(&t, i, 1, 0, bytes, sizeof(bytes));
	feed_on_sign(&f, 1000, &(struct feed_sign){.term = 1, .ms = 1}, true);
	feed_on_ask(&f, 1000, &reader, 7, &ask, &log, &out);
	check(feed_all(&f, &log) == log.last, "the first copy");
	if (has_left)
		feed_on_ask(&f, 1000, &reader, 7,
			    &(struct feed_ask){.is_over = true}, &log, &out);
	ask.has_backlog = true;
	feed_on_ask(&f, 1000, &reader, 7, &ask, &log, &out);
	check(feed_all(&f, &log) == 0, "a copy behind the backlog");
	ask.has_backlog = ask.is_anew = false;
	feed_on_ask(&f, 1000, &reader, 7, &ask, &log, &out);
	check(feed_all(&f, &log) == log.last, "no copy after the backlog");
	tail_finish(&t);
	ok("entries are only sent again when the connection has drained");
}

/* Commit an entry each millisecond for 400 ms. Gives the number of frames. */
static unsigned count_frames(bool is_idle, bool hurries, size_t len)
{
	static const char bytes[FEED_BYTES_PER_MS * FEED_BATCH_MS];
	struct tail t = {0};
	struct feed f = {0};
	struct feed_out out = {0};
	struct feed_log log = {.tail = &t, .last_term = 1};
	uint64_t due_ms = UINT64_MAX, n_entries = 0;
	unsigned n_frames = 0;

	tail_restart(&t, 1, 0);
	feed_on_sign(&f, 9000, &(struct feed_sign){.term = 1, .ms = 1}, true);
	feed_on_ask(&f, 9000, &(struct gossip_id){.b = {1}}, 7,
		    &(struct feed_ask){.is_idle = is_idle}, &log, &out);
	for (uint64_t ms = 9000; ms != UINT64_MAX;
	     ms = log.commit < 400 ? ms + 1 : due_ms) {
		if (log.commit < 400)
			tail_put(&t, log.last = ++log.commit, 1, 0, bytes, len);
		if (hurries)
			feed_hurry(&f);
		out.n = 0;
		due_ms = feed_run(&f, ms, &log, &out);
		n_frames += out.n;
		n_entries += out.n > 0 ? out.sends[0].n : 0;
		check(n_entries >= least(log.commit, FEED_BURST),
		      "one of the first entries has to wait");
	}
	check_int(n_entries, 400);
	tail_finish(&t);
	return n_frames;
}

/* Gives what the node tells its feeder in this turn: -1 is nothing. */
static int says_idle(struct feed *f, uint64_t ms, const struct feed_log *log)
{
	struct feed_out out = {0};

	f->heard_ms = f->sign_at_ms = ms;
	feed_run(f, ms, log, &out);
	return out.n > 0 && out.sends[0].what == FEED_ASK
		       ? out.sends[0].ask.is_idle
		       : -1;
}

static void test_idle(void)
{
	struct tail t = {0};
	struct feed f = {.has_feeder = true, .is_fed = true, .sign.term = 1};
	struct feed_log log = {.tail = &t, .is_idle = true};
	struct feed_out out = {0};

	check_int(count_frames(false, false, 400), 400);
	check(count_frames(true, false, 400) < 70, "there are no batches");
	check_int(count_frames(true, true, 400), 400);
	check_int(count_frames(true, false, 1), 400);
	tail_restart(&t, 1, 0);
	check_int(says_idle(&f, 1000, &log), 1);
	check_int(says_idle(&f, 1001, &log), -1);
	log.is_idle = false;
	check_int(says_idle(&f, 1002, &log), 0);
	log.is_idle = true;
	check_int(says_idle(&f, 2002, &log), 1);
	feed_on_ask(&f, 2002, &(struct gossip_id){.b = {1}}, 7,
		    &(struct feed_ask){0}, &log, &out);
	check_int(says_idle(&f, 2003, &log), 0);
	tail_finish(&t);
	ok("an idle reader gets batches, until it or one below it is waited "
	   "for");
}

/* Readers that no other node answers get a place, whoever has it. */
static void test_full(void)
{
	struct tail t = {0};
	struct feed f = {0};
	struct feed_sign sign = {.term = 1, .ms = 1};
	const struct feed_log log = {.tail = &t};

	feed_on_sign(&f, 1000, &sign, true);
	for (uint8_t i = 1; i <= 3 * FEED_READERS; i++) {
		struct feed_ask ask = {.is_urgent = i > FEED_READERS};
		struct gossip_id reader = {.b = {i}};
		struct feed_out out = {0};

		feed_on_ask(&f, 1000, &reader, i, &ask, &log, &out);
		bool is_full = i >= FEED_READERS && i != FEED_READERS + 1;

		check_int(out.n, is_full);
		check(!is_full || out.sends[0].what == FEED_REFUSAL, "%d", i);
		check(gossip_id_equal(&out.sends[0].to, &reader) ==
			      (i == FEED_READERS),
		      "%d", i);
		check_int(f.n_readers, i < FEED_READERS	   ? i
				       : i == FEED_READERS ? FEED_READERS - 1
							   : FEED_READERS);
	}
	ok("a full feeder sends a reader away for one that has no other");
}

/* After a cold start, nodes may reach the leader first. */
static void test_leader_alone(void)
{
	struct tail t = {0};
	struct feed f = {0};
	struct feed_ask ask = {.is_urgent = true};
	struct gossip_id reader = {.b = {1}}, other = {.b = {2}};
	const struct feed_log log = {
		.tail = &t, .leads = true, .other = &other};
	uint64_t minutes = 0;

	for (uint64_t s = 1000; minutes == 0 && s < 2000; s++) {
		struct feed_sign sign = {.term = 1, .ms = s};
		struct feed_out out = {0};

		feed_on_sign(&f, s * 1000, &sign, true);
		feed_on_ask(&f, s * 1000, &reader, 7, &ask, &log, &out);
		feed_run(&f, s * 1000, &log, &out);
		if (f.n_readers == 0)
			minutes = (s - 1000) / 60;
		ask.is_urgent = false;
	}
	check_int(minutes, 5);
	ok("the leader does not feed for ever whom it had to feed once");
}

static void test_copy(void)
{
	start(20);
	w.nodes[9].is_dead = true;
	run(5000, 1);
	for (unsigned i = 0; i < w.n; i++)
		tail_trim(&w.nodes[i].tail, w.last - 100);
	start_node(9);
	run(3000, 1);
	wait_even(3000, "after a copy");
	check(w.nodes[9].n_copies > 0, "no copy");
	ok("a node that is far behind gets the store, then goes on with "
	   "entries");
	finish();
}

int main(int argc, char **argv)
{
	w.seed = check_seed(argc, argv);
	test_tree();
	test_death();
	test_bad_network();
	test_one_link(0);
	test_one_link(4);
	test_leader();
	test_conflict();
	test_large();
	test_window();
	test_backlog(false);
	test_backlog(true);
	test_idle();
	test_full();
	test_leader_alone();
	test_copy();
}
