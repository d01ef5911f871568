/* SPDX-License-Identifier: MIT */
/* Turns the steps of a script into the log entries that a leader would write. */
#include "tests/unit/sequence/sequence.h"

#include "gossip/base/util.h"

#define START_US UINT64_C(1700000000000000)
/* Each empty entry must make progress, and no key needs more than a few. */
#define IDLE_ENTRIES_MAX (4 * (SCRIPT_QUEUES + 1) * SCRIPT_KEYS)

static const uint32_t weights[] = {100, 0, 300}; /* by F_WEIGHT */

static unsigned level_of(const uint32_t *f)
{
	return f[F_LEVEL] != 0 ? f[F_LEVEL] : RING_LEVEL;
}

/* ---- Items ---- */

static void put_up(struct sequence *s, const uint32_t *f, uint8_t node,
		   struct buf *out)
{
	unsigned level = machine_level(s->replicas.machine);
	const char name[] = {'n', (char)('0' + node), '\0'};
	uint64_t *boot = &s->nodes[node].boot;

	if (!f[F_SAME] || *boot == 0)
		++*boot;
	const struct machine_up up = {.id = {{node}},
				      .life = {{(uint8_t)*boot}},
				      .boot = *boot,
				      .weight = weights[f[F_WEIGHT]],
				      .grace_ms = f[F_GRACE],
				      .is_client = f[F_CLIENT],
				      .is_draining = f[F_DRAINING],
				      .was_stopped = f[F_CLEAN] &&
						     level >= RING_LEVEL_1_5,
				      .name = name,
				      .level = RING_LEVEL};

	machine_put_up(out, &up);
}

static void put_share(unsigned level, const struct ring_node *n,
		      const uint32_t *f, struct buf *out)
{
	const struct machine_share share = {
		.id = n->id,
		.boot = n->boot,
		.epoch = n->epoch,
		.weight = weights[f[F_WEIGHT]],
		.is_draining = f[F_DRAINING],
		.disk = level >= RING_QUEUES_LEVEL ? f[F_DISK] : RING_DISK_OK,
		.promotes = !f[F_CLIENT] && level >= RING_LEVEL_1_3,
		.voting = {.is_elastic = f[F_ELASTIC] > 0,
			   .is_retiring = f[F_ELASTIC] > 1}};

	machine_put_share(out, &share);
}

/* The value is the node that loses the offers. */
static void put_balance(const struct ring_node *to, const uint32_t *f,
			struct buf *out)
{
	const struct machine_balance balance = {.from = {{most(f[F_VALUE], 1)}},
						.to = to->id,
						.epoch = to->epoch,
						.n = most(f[F_COUNT], 1)};

	machine_put_balance(out, &balance);
}

static void put_release(const struct machine *k, const struct step *step,
			struct buf *out)
{
	const struct ring_key *key = requests_key(
		k, step->field[F_QUEUE], requests_next_key(k, step, 1));

	if (key != NULL)
		machine_put_release(out, key->id, key->token);
}

static void put_expire(const struct machine *k, struct buf *out)
{
	const struct ring_election *e = machine_next_election(k, NULL);

	if (e != NULL && e->n_leaders > 0)
		machine_put_expire(out, e->id, e->candidates->term);
}

static void put_items(struct sequence *s, const struct step *step,
		      struct buf *out)
{
	const struct machine *k = s->replicas.machine;
	const uint32_t *f = step->field;
	const struct ring_node *n = requests_node(k, f[F_NODE]);
	enum verb_kind kind = step->verb->kind;

	if (f[F_PLAN] != 0)
		machine_put_plan(out, f[F_PLAN] + 1);
	if (kind == VERB_REQUEST)
		requests_put(s, step, out);
	else if (kind == VERB_UP)
		put_up(s, f, most(f[F_NODE], 1), out);
	else if (kind == VERB_DOWN && n != NULL)
		machine_put_down(out, &n->id, n->boot, n->epoch,
				 f[F_CLEAN] ? RING_LEFT : RING_DEAD);
	else if (kind == VERB_SHARE && n != NULL)
		put_share(machine_level(k), n, f, out);
	else if (kind == VERB_BALANCE && n != NULL)
		put_balance(n, f, out);
	else if (kind == VERB_RELEASE)
		put_release(k, step, out);
	else if (kind == VERB_EXPIRE)
		put_expire(k, out);
	else if (kind == VERB_STEP)
		machine_put_step(out);
	else if (kind == VERB_LEVEL && level_of(f) > 1)
		machine_put_level(out, level_of(f), machine_settings(k));
	else if (kind == VERB_DELIVER)
		buf_put(out, s->late.base, s->late.len);
}

/* ---- Entries ---- */

static uint64_t leader_clock_us(const struct sequence *s)
{
	return START_US + s->now_ms * 1000;
}

static void begin_entry(struct sequence *s, uint64_t skew_s)
{
	if (s->entry.len == 0)
		machine_entry_begin(&s->entry, s->now_ms,
				    leader_clock_us(s) - skew_s * 1000000);
}

static void end_entry(struct sequence *s)
{
	if (s->entry.len > 0)
		replicas_apply(&s->replicas, &s->entry);
	s->entry.len = 0;
}

static struct ring_settings settings_of(const uint32_t *f)
{
	struct ring_settings asked = ring_settings_unset();

	asked.vnodes = 16;
	asked.claims = f[F_OWNER] ? RING_CLAIMS_OWNER : RING_CLAIMS_ANY;
	if (f[F_ATTEMPTS] != 0)
		asked.max_attempts = f[F_ATTEMPTS];
	if (f[F_KEEP] != 0)
		asked.keep_s = f[F_KEEP];
	return ring_settings_wanted(&asked);
}

static void create_cluster(struct sequence *s, const uint32_t *f)
{
	static const struct ring_op queues[SCRIPT_QUEUES] = {
		{.type = RING_MAKE_QUEUE, .name = "q1", .uid = 1},
		{.type = RING_MAKE_QUEUE, .name = "q2", .as_owner = true}};
	const struct machine_origin origin = {
		.id = {{1}}, .boot = 1, .epoch = 1, .seq = ++s->nodes[1].seq};
	const struct ring_settings settings = settings_of(f);

	replicas_init(&s->replicas, f[F_SEED]);
	s->now_ms = 1000;
	begin_entry(s, 0);
	machine_put_settings(&s->entry, &(struct gossip_id){{1}}, &settings);
	if (level_of(f) > 1)
		machine_put_level(&s->entry, level_of(f), &settings);
	for (uint64_t node = 1; node <= most(f[F_NODES], 1); node++)
		put_up(s, f, node, &s->entry);
	machine_put_request(&s->entry, &origin, queues, SCRIPT_QUEUES);
	end_entry(s);
}

void sequence_step(struct sequence *s, const struct step *step)
{
	const uint32_t *f = step->field;

	if (s->replicas.machine == NULL)
		create_cluster(s, f);
	s->now_ms += f[F_MS];
	if (step->verb->kind == VERB_RESTORE) {
		end_entry(s);
		s->late.len = 0;
		replicas_restore(&s->replicas, leader_clock_us(s));
	} else if (f[F_LATE]) {
		s->late.len = 0;
		put_items(s, step, &s->late);
	} else if (step->verb->kind != VERB_CLUSTER) {
		begin_entry(s, f[F_SKEW]);
		put_items(s, step, &s->entry);
		if (!f[F_MORE])
			end_entry(s);
	}
}

/* A leader writes entries for as long as this is true. */
static bool has_work(const struct sequence *s)
{
	const struct machine *k = s->replicas.machine;

	return k != NULL &&
	       (machine_owes_step(k) || machine_due(k).ms <= s->now_ms ||
		machine_due(k).us <= leader_clock_us(s));
}

void sequence_finish(struct sequence *s)
{
	end_entry(s);
	for (int n = 0; has_work(s); n++) {
		check(n < IDLE_ENTRIES_MAX,
		      "the leader would write entries forever");
		begin_entry(s, 0);
		machine_put_step(&s->entry);
		end_entry(s);
	}
	replicas_finish(&s->replicas);
	free(s->entry.base);
	free(s->late.base);
}
