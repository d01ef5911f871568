/* SPDX-License-Identifier: MIT */
/* For the tests of several rings in one process, with real files (in a scratch
 * folder), virtual time, and a network of queues that delays, loses, duplicates
 * and cuts messages. A test therefore depends on its seed, and not on the speed
 * of the machine. SWIM is simulated: a node that is not reached in both
 * directions for a while is dead.
 *
 * At every turn of the loop, at one instant for all nodes, two things are
 * checked: no two nodes show the same key as held or offered, and machines at
 * the same index are equal. */
#ifndef TESTS_UNIT_NODE_CLUSTER_RIG_H
#define TESTS_UNIT_NODE_CLUSTER_RIG_H

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "gossip/base/buf.h"
#include "ring/run.h"
#include "tests/unit/scratch.h"

enum {
	HOSTS_MAX = 10,
	DEAD_MS = 400, /* until the simulated SWIM says dead */
	LEASE_MS = 600,
	CALM_MS = 60,
	RESEND_MS =
		200, /* Linux adds this to the round trip for TCP's timeout */
	HASHES = 65536,
	KEYS_MAX = 4096,
	/* Tests wait so many times longer, and allow so much delay, because an
	 * election may need several attempts. */
	PATIENCE = 4,
	LATE_MS = 700,
	/* See message.h: requests to the leader, sent directly or through
	 * others. */
	KIND_ITEMS = 3,
	KIND_RELAY = 10,
};

struct packet {
	uint64_t due_ms;
	int from, to;
	bool bulk;
	size_t len;
	struct packet *next;
	uint8_t bytes[];
};

struct host {
	int index;
	struct ring *ring; /* NULL: not running */
	uint64_t boot, due_ms;
	char dir[512], name[16];
	struct gossip_id id;
	struct ring_settings settings;
	bool join, same_host;  /* join: see ring_config */
	bool is_moved;	       /* see ring_config */
	struct gossip_id life; /* see ring_config */
	bool has_workers;      /* see ring_config */
	unsigned level;	       /* see ring_config */
	bool woken;
	uint64_t disk_busy_ms;		  /* its disk does nothing until then */
	uint64_t unreached_ms[HOSTS_MAX]; /* since when; 0: it is reached */
	bool said_dead[HOSTS_MAX], said[HOSTS_MAX];
	unsigned n_changes, n_hidden; /* n_hidden: held keys that vanished */
	uint8_t cluster;	      /* see ring_config */
	unsigned shown[RING_N_VIEWS]; /* according to on_change */
	int obituaries;
	uint8_t obituary[256]; /* the latest one */
	size_t obituary_len;
	bool held_swim;	   /* SWIM tells this node nothing new */
	uint8_t deaf_kind; /* messages that it sends in vain; 0: none */
	bool stopped;	   /* as by SIGSTOP: it hears everything later */
	bool stops_early;  /* it stops after its next send_now() */
	struct buf passed; /* see ring_config */
};

struct shown {
	const struct ring_key *key;
	int by;
};

static struct host hosts[HOSTS_MAX];
static struct packet *lanes[HOSTS_MAX][HOSTS_MAX][2];
static bool cut[HOSTS_MAX][HOSTS_MAX]; /* from, to */
static unsigned lose_percent, double_percent, delay_most_ms;
/* As on a stream: each message takes at least so long, and some are lost and
 * sent again, while those behind them wait. */
static unsigned delay_least_ms, resend_percent;
static bool is_distant;	    /* see ring_config */
static bool is_elastic;	    /* see ring_config */
static bool has_witness;    /* see ring_config */
static uint32_t n_expected; /* ring_config.expect */
static uint64_t net_seed = 1;
static bool quiet_log = true;
static uint32_t op_timeout_ms = 2000; /* see ring_config */
static unsigned known_level;	      /* for the next new_cluster() */
static uint32_t slice;		      /* see ring_config */
static uint32_t handover_ms;	      /* for the next new_cluster(); 0: never */
/* If set, it changes the settings of the next new_cluster(). */
static void (*tune)(struct ring_settings *settings);
static uint64_t hashes[HASHES];
static unsigned long n_checks;

static uint64_t clock_ms = 1000000;

static inline uint64_t now_ms(void)
{
	return clock_ms;
}

/* In the place of libc's, so that the seed also decides the rings' choices. */
ssize_t getrandom(void *bytes, size_t n, unsigned flags)
{
	(void)flags;
	for (size_t i = 0; i < n; i++)
		((uint8_t *)bytes)[i] = (uint8_t)check_random(&net_seed);
	return (ssize_t)n;
}

/* ---- The network ---- */

static inline int host_of(const struct gossip_id *id)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (memcmp(&hosts[i].id, id, sizeof(*id)) == 0)
			return i;
	return -1;
}

static inline bool reaches(int from, int to)
{
	return hosts[from].ring != NULL && hosts[to].ring != NULL &&
	       !cut[from][to];
}

/* Both nodes run, and reach each other. */
static inline bool answers(int from, int to)
{
	return reaches(from, to) && reaches(to, from) && !hosts[from].stopped &&
	       !hosts[to].stopped;
}

static inline void enqueue(struct packet *p)
{
	struct packet **at = &lanes[p->from][p->to][p->bulk];

	p->due_ms = now_ms() + delay_least_ms;
	while (resend_percent > 0 &&
	       check_random(&net_seed) % 100 < resend_percent)
		p->due_ms += RESEND_MS + 2 * delay_least_ms;
	if (delay_most_ms > 0)
		p->due_ms += check_random(&net_seed) % (delay_most_ms + 1);
	while (*at != NULL) {
		if ((*at)->due_ms > p->due_ms) /* a lane keeps its order */
			p->due_ms = (*at)->due_ms;
		at = &(*at)->next;
	}
	p->next = NULL;
	*at = p;
}

static inline void send(struct host *h, const struct ring_message *m,
			const uint8_t *bytes)
{
	int n = host_of(&m->to);
	unsigned copies = 1;

	if (n < 0 || !reaches(h->index, n) || *bytes == h->deaf_kind ||
	    (h->deaf_kind == KIND_ITEMS && *bytes == KIND_RELAY))
		return;
	if (check_random(&net_seed) % 100 < lose_percent)
		return;
	if (check_random(&net_seed) % 100 < double_percent)
		copies = 2;
	for (; copies > 0; copies--) {
		struct packet *p = malloc(sizeof(*p) + m->len);

		*p = (struct packet){.from = h->index,
				     .to = n,
				     .bulk = m->is_bulk,
				     .len = m->len};
		memcpy(p->bytes, bytes, m->len);
		enqueue(p);
	}
}

static inline void send_now(void *data, const struct ring_message *m,
			    const uint8_t *bytes)
{
	struct host *h = data;

	send(h, m, bytes);
	h->stopped |= h->stops_early;
}

static inline uint64_t deliver(void)
{
	uint64_t next = UINT64_MAX, now = now_ms();

	for (int i = 0; i < HOSTS_MAX * HOSTS_MAX * 2; i++) {
		struct packet **lane = &lanes[0][0][0] + i;

		while (*lane != NULL && (*lane)->due_ms <= now &&
		       !hosts[(*lane)->to].stopped) {
			struct packet *p = *lane;

			*lane = p->next;
			if (reaches(p->from, p->to)) {
				ring_recv(hosts[p->to].ring, &hosts[p->from].id,
					  p->bytes, p->len);
				hosts[p->to].due_ms = 0;
			}
			free(p);
		}
		if (*lane != NULL && !hosts[(*lane)->to].stopped &&
		    (*lane)->due_ms < next)
			next = (*lane)->due_ms;
	}
	return next;
}

static inline void drop_lanes_of(int host)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		for (int j = 0; j < HOSTS_MAX; j++)
			for (int b = 0; b < 2; b++)
				while ((i == host || j == host) &&
				       lanes[i][j][b] != NULL) {
					struct packet *p = lanes[i][j][b];

					lanes[i][j][b] = p->next;
					free(p);
				}
}

/* ---- Simulated SWIM ---- */

static inline void say(struct host *h, int of, bool dead)
{
	if (h->said[of] && h->said_dead[of] == dead)
		return;
	h->said[of] = true;
	h->said_dead[of] = dead;
	ring_member(h->ring, now_ms(), &hosts[of].id,
		    dead ? MEMBER_DEAD : MEMBER_ALIVE);
	h->due_ms = 0;
}

static inline unsigned level_of(int host)
{
	return hosts[host].level != 0 ? hosts[host].level : RING_LEVEL;
}

static inline void play_swim(void)
{
	uint64_t now = now_ms();

	for (int i = 0; i < HOSTS_MAX; i++)
		for (int j = 0; j < HOSTS_MAX; j++) {
			struct host *h = &hosts[i];

			if (i == j || h->ring == NULL || h->held_swim ||
			    h->stopped)
				continue;
			if (answers(i, j)) {
				h->unreached_ms[j] = 0;
				say(h, j, false);
				ring_member_level(h->ring, &hosts[j].id,
						  level_of(j));
			} else if (h->unreached_ms[j] == 0) {
				h->unreached_ms[j] = now;
			} else if (h->said[j] &&
				   now - h->unreached_ms[j] > DEAD_MS) {
				say(h, j, true);
			}
		}
}

/* ---- What must hold at every instant ---- */

/* An offer can move to another node, be finished there and claimed again,
 * without its holder. A node that has not heard of it yet still shows the
 * offer, but cannot take it. */
static inline bool was_offer(const struct ring_key *a, const struct ring_key *b)
{
	const struct ring_key *old = a->token < b->token ? a : b;

	return a->token != b->token && old->state == RING_OFFERED;
}

/* An offer that was opened to all nodes is shown by all; who is behind shows it
 * as the former holder's. */
static inline bool is_open(const struct ring_key *a, const struct ring_key *b)
{
	return a->token == b->token &&
	       (a->holder == RING_NONE || b->holder == RING_NONE);
}

static inline void check_holders(void)
{
	static struct shown table[KEYS_MAX];
	uint64_t now = now_ms();

	memset(table, 0, sizeof(table));
	for (int i = 0; i < HOSTS_MAX; i++) {
		struct ring *r = hosts[i].ring;

		if (r == NULL || !ring_check(r, now))
			continue;
		for (enum ring_view v = RING_VIEW_OWNED; v <= RING_VIEW_RECOVER;
		     v++) {
			size_t n;
			uint64_t *ids = ring_list(r, v, &n);

			for (size_t k = 0; k < n; k++) {
				const struct ring_key *key =
					ring_find_id(r, ids[k]);

				if (!ring_shows(r, key, v))
					continue;
				uint64_t at = 14695981039346656037u;

				for (const char *c = key->name; *c; c++)
					at = (at ^ (uint8_t)*c) *
					     1099511628211u;
				for (at %= KEYS_MAX; table[at].by != 0 &&
						     strcmp(table[at].key->name,
							    key->name) != 0;
				     at = (at + 1) % KEYS_MAX)
					;
				check(table[at].by == 0 ||
					      was_offer(table[at].key, key) ||
					      is_open(table[at].key, key),
				      "%s is shown by %s and %s", key->name,
				      hosts[table[at].by - 1].name,
				      hosts[i].name);
				table[at].key = key;
				table[at].by = i + 1;
			}
			free(ids);
		}
	}
	n_checks++;
}

static inline void check_hashes(void)
{
	for (int i = 0; i < HOSTS_MAX; i++) {
		struct ring_status s;

		if (hosts[i].ring == NULL)
			continue;
		ring_status(hosts[i].ring, &s);
		if (s.index == 0 || s.index >= HASHES)
			continue;
		uint64_t hash = ring_hash(hosts[i].ring);

		if (hash == 0) /* keys move */
			continue;
		if (hashes[s.index] == 0)
			hashes[s.index] = hash;
		check(hashes[s.index] == hash,
		      "%s: another machine at index %" PRIu64, hosts[i].name,
		      s.index);
	}
}

/* ---- The loop ---- */

static inline void note_change(struct host *h, const struct ring_change *c)
{
	h->n_changes++;
	h->n_hidden += (c->before & ~c->after) >> RING_VIEW_OWNED & 1;
	for (int v = 0; v < RING_N_VIEWS; v++)
		h->shown[v] += ((c->after >> v) & 1) - ((c->before >> v) & 1);
}

/* Run once, and do what the ring asks for. */
static inline void run_ring_once(struct host *h)
{
	struct ring_out out;

	ring_run(h->ring, now_ms(), &out);
	if (out.obituary_len > 0) {
		check(out.obituary_len <= sizeof(h->obituary), "a small one");
		memcpy(h->obituary, out.obituary, out.obituary_len);
		h->obituary_len = out.obituary_len;
		h->obituaries++;
	}
	for (size_t i = 0; i < out.n_messages && !h->stopped; i++)
		send(h, &out.messages[i], out.bytes + out.messages[i].at);
	for (size_t i = 0; i < out.n_changes; i++)
		note_change(h, &out.changes[i]);
	ring_tell_answers(out.answers);
}

/* The daemon's loop also turns for other reasons, so a run without news must do
 * no harm. */
static inline void run_ring(struct host *h)
{
	run_ring_once(h);
	run_ring_once(h);
}

/* A turn takes a millisecond, and so does the disk. If nothing is due after
 * that, time goes on to when something is. */
static inline void turn(void)
{
	uint64_t next = now_ms() + 20;

	play_swim();
	for (int i = 0; i < HOSTS_MAX; i++) {
		struct host *h = &hosts[i];

		if (h->ring == NULL || h->stopped)
			continue;
		if (h->woken)
			ring_wake(h->ring);
		h->woken = false;
		run_ring(h);
		h->due_ms = now_ms() + ring_due_ms(h->ring, now_ms());
		if (now_ms() >= h->disk_busy_ms && ring_disk_step(h->ring))
			h->due_ms = 0;
	}
	check_holders();
	check_hashes();
	uint64_t sent = deliver();

	if (sent < next)
		next = sent;
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL && !hosts[i].stopped &&
		    hosts[i].due_ms < next)
			next = hosts[i].due_ms;
	clock_ms = next > clock_ms ? next : clock_ms + 1;
}

static inline void run_for(uint64_t ms)
{
	uint64_t until = now_ms() + ms;

	while (now_ms() < until)
		turn();
}

/* Turn the loop until cond holds; if it takes too long, the test fails. */
#define wait_until(seconds, cond, ...)                                         \
	do {                                                                   \
		uint64_t until_ = now_ms() + (seconds)*PATIENCE * 1000;        \
		while (!(cond) && now_ms() < until_)                           \
			turn();                                                \
		check(cond, __VA_ARGS__);                                      \
	} while (0)

/* ---- Hosts ---- */

static inline void on_log(void *data, int level, const char *line)
{
	const struct host *h = data;

	if (!quiet_log)
		printf("# %8" PRIu64 " %s %d: %s\n", now_ms() % 10000000,
		       h->name, level, line);
}

static inline void on_wake(void *data)
{
	((struct host *)data)->woken = true;
}

static inline bool is_for_worker(void *data, const struct ring_key *)
{
	return ((struct host *)data)->has_workers;
}

static inline bool has_workers(void *data)
{
	return ((struct host *)data)->has_workers;
}

static const struct ring_settings unset = {
	.vnodes = RING_UNSET,
	.claims = RING_UNSET,
	.lease_ms = RING_UNSET,
	.calm_ms = RING_UNSET,
	.max_attempts = RING_UNSET,
	.handover_timeout_ms = RING_UNSET,
	.keep_s = RING_UNSET,
};

static inline int try_start(int i, char *errmsg)
{
	struct host *h = &hosts[i];
	struct ring_config config = {.dir = h->dir,
				     .cluster = {{h->cluster}},
				     .id = h->id,
				     .boot = ++h->boot,
				     .life = h->life,
				     .name = h->name,
				     .weight = 100,
				     .settings = h->settings,
				     .op_timeout_ms = op_timeout_ms,
				     .is_distant = is_distant,
				     .voting.is_elastic = is_elastic,
				     .expect = n_expected,
				     .join = h->join,
				     .is_moved = h->is_moved,
				     .has_witness = has_witness,
				     .passed = h->passed.base,
				     .passed_len = h->passed.len,
				     .inline_jobs = true,
				     .slice = slice,
				     .level = h->level,
				     .on_log = on_log,
				     .wake = on_wake,
				     .has_workers = has_workers,
				     .is_for_worker = is_for_worker,
				     .send_now = send_now,
				     .data = h};

	if (h->same_host)
		config.host[0] = (uint8_t)(i + 1);
	memset(h->said, 0, sizeof(h->said));
	memset(h->unreached_ms, 0, sizeof(h->unreached_ms));
	if (h->passed.len == 0)
		memset(h->shown, 0, sizeof(h->shown));
	h->due_ms = 0;
	return ring_open(&config, now_ms(), &h->ring, errmsg);
}

static inline struct ring *start_host(int i)
{
	char errmsg[RING_ERRMSG_SIZE] = "";
	int rc = try_start(i, errmsg);

	check(rc == 0, "%s: %d %s", hosts[i].name, rc, errmsg);
	return hosts[i].ring;
}

/* As in a power failure: nothing more is sent. */
static inline void kill_host(int i)
{
	struct ring *r = hosts[i].ring;

	hosts[i].ring = NULL;
	drop_lanes_of(i);
	ring_close(r);
}

static inline struct ring_status status_of(int i)
{
	struct ring_status s = {.health = RING_FAILED};

	if (hosts[i].ring != NULL)
		ring_status(hosts[i].ring, &s);
	return s;
}

static inline bool is_ready(int i)
{
	return status_of(i).health == RING_READY;
}

static inline int leader(void)
{
	for (int i = 0; i < HOSTS_MAX; i++) {
		struct ring_status s = status_of(i);

		if (hosts[i].ring != NULL && s.leader != RING_NONE &&
		    s.leader == ring_self(hosts[i].ring) && s.has_quorum)
			return i;
	}
	return -1;
}

static inline int follower(void)
{
	int l = leader();

	for (int i = 0; i < HOSTS_MAX; i++)
		if (i != l && is_ready(i))
			return i;
	return -1;
}

static inline bool all_ready(int n)
{
	for (int i = 0; i < n; i++)
		if (hosts[i].ring != NULL && !is_ready(i))
			return false;
	return true;
}

/* Are all running nodes at the same index? */
static inline bool all_even(void)
{
	uint64_t index = 0;

	for (int i = 0; i < HOSTS_MAX; i++) {
		uint64_t at = status_of(i).index;

		if (hosts[i].ring == NULL)
			continue;
		if (index != 0 && at != index)
			return false;
		index = at;
	}
	return true;
}

static inline void new_cluster(int n, enum ring_claims claims)
{
	static int serial;

	memset(hashes, 0, sizeof(hashes));
	memset(cut, 0, sizeof(cut));
	lose_percent = double_percent = delay_most_ms = 0;
	delay_least_ms = resend_percent = 0;
	serial++;
	for (int i = 0; i < HOSTS_MAX; i++) {
		struct host *h = &hosts[i];

		*h = (struct host){.index = i,
				   .settings = unset,
				   .join = i > 0,
				   .level = known_level,
				   .cluster = 42,
				   .id = {{(uint8_t)(i + 1), 7}}};
		snprintf(h->name, sizeof(h->name), "n%d", i);
		snprintf(h->dir, sizeof(h->dir), "%s/%d-n%d", scratch_dir,
			 serial, i);
		check_int(mkdir(h->dir, 0700), 0);
	}
	hosts[0].settings.claims = claims;
	hosts[0].settings.vnodes = 64;
	hosts[0].settings.lease_ms = LEASE_MS;
	hosts[0].settings.calm_ms = CALM_MS;
	hosts[0].settings.handover_timeout_ms = handover_ms;
	if (tune != NULL)
		tune(&hosts[0].settings);
	/* Started together, nodes would always stand for election together. */
	for (int i = 0; i < n; i++) {
		start_host(i);
		run_for(check_random(&net_seed) % 50);
	}
	wait_until(20, all_ready(n), "ready: %s, %s, %s", status_of(0).reason,
		   status_of(1).reason, status_of(2).reason);
}

static inline void end_cluster(void)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (hosts[i].ring != NULL)
			kill_host(i);
}

/* ---- Requests ---- */

struct asked {
	struct ring_request req;
	struct ring_op op;
	char name[48];
	uint64_t began_ms, took_ms;
	bool done;
	int rc;
};

static inline void on_asked(struct ring_request *req)
{
	struct asked *a = req->data;

	a->done = true;
	a->rc = req->rc != 0 ? req->rc : a->op.rc;
	a->took_ms = now_ms() - a->began_ms;
}

static inline void submit_expecting(int host, struct asked *a, bool more)
{
	a->began_ms = now_ms();
	a->req = (struct ring_request){
		.ops = &a->op, .n_ops = 1, .cb = on_asked, .data = a};
	a->req.cork_ms = more ? 2 : 0;
	ring_submit(hosts[host].ring, now_ms(), &a->req);
	hosts[host].due_ms = 0;
}

static inline void submit(int host, struct asked *a)
{
	submit_expecting(host, a, false);
}

static inline void begin(int host, struct asked *a, enum ring_op_type type,
			 const char *name)
{
	*a = (struct asked){0};
	snprintf(a->name, sizeof(a->name), "%s", name);
	a->op = (struct ring_op){.type = type, .name = a->name};
	submit(host, a);
}

/* text is only used during the call. */
static inline void begin_note(int host, struct asked *a, const char *name,
			      const char *text)
{
	*a = (struct asked){0};
	snprintf(a->name, sizeof(a->name), "%s", name);
	a->op = (struct ring_op){.type = RING_NOTE,
				 .name = a->name,
				 .note = text,
				 .note_len = (uint32_t)strlen(text)};
	submit(host, a);
}

static inline int ask(int host, enum ring_op_type type, const char *name)
{
	struct asked a;

	begin(host, &a, type, name);
	wait_until(5, a.done, "an answer to %s by %d", name, host);
	return a.rc;
}

static inline int ask_note(int host, const char *name, const char *text)
{
	struct asked a;

	begin_note(host, &a, name, text);
	wait_until(5, a.done, "an answer");
	return a.rc;
}

static inline bool shows(int host, const char *name, enum ring_view view)
{
	struct ring *r = hosts[host].ring;

	if (r == NULL)
		return false;
	ring_check(r, now_ms());
	const struct ring_key *key = ring_find(r, name);

	return key != NULL && ring_shows(r, key, view);
}

/* The node that shows name in view, or -1. */
static inline int who_shows(const char *name, enum ring_view view)
{
	for (int i = 0; i < HOSTS_MAX; i++)
		if (shows(i, name, view))
			return i;
	return -1;
}

/* Return a free name whose heir is host (is_its), or another node. Valid until
 * the next call. */
static inline const char *free_name(int host, bool is_its)
{
	static char name[16];
	struct ring *r = hosts[host].ring;

	for (int i = 0;; i++) {
		snprintf(name, sizeof(name), "k%d", i);
		uint32_t owner =
			ring_vnode_owner(r, ring_vnode(r, name, strlen(name)));

		if ((owner == ring_self(r)) == is_its &&
		    ring_find(r, name) == NULL)
			return name;
	}
}

/* Run all tests, or only number $ONLY. $VERBOSE shows the logs. */
static inline void run_tests(uint64_t seed, void (*const tests[])(void),
			     size_t n)
{
	const char *only = getenv("ONLY");

	net_seed = seed;
	quiet_log = getenv("VERBOSE") == NULL;
	for (size_t i = 0; i < n; i++)
		if (only == NULL || (size_t)atoi(only) == i)
			tests[i]();
	printf("# %lu instants checked\n", n_checks);
}

#endif
