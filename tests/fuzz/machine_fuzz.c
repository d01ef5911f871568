/* SPDX-License-Identifier: MIT */
/* libFuzzer: sequences of valid operations for the state machine. No log entry may
 * crash it, or make replicas diverge.
 *
 * An input is a script, which tests/unit/sequence/ runs and checks. This file
 * mutates scripts step by step, and tells libFuzzer which states they reach. */
#include <limits.h>
#include <xxhash.h>

#include "ring/machine/blame/blame_impl.h"
#include "tests/unit/sequence/sequence.h"

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size,
			       unsigned seed);
size_t LLVMFuzzerCustomCrossOver(const uint8_t *data, size_t size,
				 const uint8_t *other_data, size_t other_size,
				 uint8_t *out, size_t max_size, unsigned seed);

/* ---- Coverage of states ----
 *
 * Many bugs need two features to meet in one key, although the code of each is
 * already covered. So an input also counts as new if it gives a key a new pair of
 * traits. Only the final state counts, so that an appended step acts on it. */

#define TRAITS_MAX 128
#define COUNTERS   __attribute__((used, section("__libfuzzer_extra_counters")))

static uint8_t seen_pairs[TRAITS_MAX][TRAITS_MAX] COUNTERS;
/* Memory in use, in sixteenths of the limit. This leads the fuzzer to eviction. */
static uint8_t seen_memory[32] COUNTERS;

struct traits {
	uint8_t present[TRAITS_MAX];
	unsigned n_present, n_all;
};

/* Add n traits, of which the key has the one numbered `which`, if any. */
static void add_one_of(struct traits *t, unsigned which, unsigned n)
{
	if (which < n)
		t->present[t->n_present++] = (uint8_t)(t->n_all + which);
	t->n_all += n;
	check(t->n_all <= TRAITS_MAX, "too many traits");
}

static void add_if(struct traits *t, bool is_present)
{
	add_one_of(t, !is_present, 1);
}

static void add_key_traits(struct traits *t, const struct ring_key *key)
{
	add_one_of(t, slot_of(key)->stage, N_STAGES);
	add_one_of(t, key->reason, RING_RETRIED + 1);
	for (unsigned bit = 0; bit < 8 * sizeof(key->flags); bit++)
		add_if(t, key->flags >> bit & 1);
	add_if(t, key->state == RING_RELEASING);
	add_if(t, key->submitting);
	add_if(t, ring_key_is_replaceable(key));
	add_if(t, ring_rare(key->extra)->is_promised);
	add_if(t, ring_key_first_token(key) != key->id);
	add_if(t, key->attempts > 0);
	add_if(t, key_at_us(key) != 0);
	add_if(t, key_is_restarting(key));
	add_if(t, key_needs_space(key));
	add_if(t, ring_key_runs_again(key));
	add_if(t, ring_key_supervision(key) == RING_RETAKEN);
}

static void add_group_traits(struct traits *t, const struct ring_key *key)
{
	const struct key_group *g = derived_group_of(key);

	add_one_of(t, g != NULL ? g->turn != 0 : UINT_MAX, 2);
	add_if(t, g != NULL && g->n_running > 0);
	add_if(t, g != NULL && g->line != NULL);
	add_if(t, g != NULL && g->is_pausing);
}

/* Add the traits of the key's queue, node and first dependency. */
static void add_context_traits(struct traits *t, const struct machine *k,
			       const struct ring_key *key)
{
	static const enum ring_policy policies[] = {
		RING_POLICY_LIMIT,	RING_POLICY_RATE,
		RING_POLICY_SPREAD,	RING_POLICY_GROUP_LIMIT,
		RING_POLICY_GROUP_RATE, RING_POLICY_GROUP_BY_USER};
	const struct queue *q = queue_of(k, key);
	const struct blame_record *r = suspect_record(
		q, key->holder != RING_NONE ? key->holder : key->from);
	const struct after *a = key_after(key);
	const struct ring_key *input =
		a != NULL ? machine_find_id(k, a->edges[0].target.id) : NULL;

	for (size_t i = 0; i < sizeof(policies) / sizeof(*policies); i++)
		add_if(t, q->pub.policy[policies[i]] != 0);
	add_if(t, machine_owes_step(k));
	add_one_of(t, r != NULL ? r->standing : UINT_MAX, N_STANDINGS);
	add_one_of(t, r != NULL ? r->n_strikes : UINT_MAX, BLAME_STRIKES + 1);
	add_one_of(t, input != NULL ? input->state : UINT_MAX,
		   RING_BLOCKED + 1);
}

/* The top level and the queues each use one half of the table. */
static void record_traits(const struct machine *k, const struct ring_key *key)
{
	struct traits t = {0};

	add_key_traits(&t, key);
	add_group_traits(&t, key);
	add_context_traits(&t, k, key);
	for (unsigned i = 0; i < t.n_present; i++)
		for (unsigned j = 0; j < i; j++)
			if (key->queue == RING_TOP)
				seen_pairs[t.present[i]][t.present[j]] = 1;
			else
				seen_pairs[t.present[j]][t.present[i]] = 1;
}

static void record_state(const struct machine *k)
{
	size_t n;
	uint64_t *ids = machine_list_all(k, &n);
	struct ring_memory memory;

	machine_memory(k, &memory);
	seen_memory[16 * memory.used / memory.limit % sizeof(seen_memory)] = 1;
	for (size_t i = 0; i < n; i++)
		record_traits(k, machine_find_id(k, ids[i]));
	free(ids);
}

/* ---- What earlier inputs have shown ----
 *
 * Most inputs begin like an earlier one. Those steps need no twin, which takes
 * most of the time, and it is known which of them have an effect. */

#define PREFIXES_MAX (1 << 20)

static struct prefix {
	uint64_t hash;
	bool is_idle; /* its last step has not changed version_of() */
} prefixes[PREFIXES_MAX];

/* Add step to *hash, and return its slot, which may have another prefix. */
static struct prefix *extend_prefix(uint64_t *hash, const struct step *step)
{
	*hash = XXH3_64bits_withSeed(step->field, sizeof(step->field),
				     *hash + (uintptr_t)step->verb);
	return &prefixes[*hash % PREFIXES_MAX];
}

/* Return a number that nearly all effective steps change. */
static uint64_t version_of(struct machine *k)
{
	static uint64_t n_changes;
	uint32_t queue = 0;

	while (machine_pop_changed_queue(k, &queue))
		n_changes++;
	return n_changes + k->memory_mib + k->level + election_sum(k);
}

static void remove_idle_steps(struct script *s)
{
	uint64_t hash = 0;
	size_t n = 1;

	extend_prefix(&hash, &s->steps[0]);
	for (size_t i = 1; i < s->n; i++) {
		const struct prefix *p = extend_prefix(&hash, &s->steps[i]);

		if (p->hash != hash || !p->is_idle ||
		    s->steps[i].field[F_MS] != 0)
			s->steps[n++] = s->steps[i];
	}
	s->n = n;
}

/* ---- Mutations. The first step, `cluster`, stays in its place. ---- */

static uint64_t random_state;

static size_t below(size_t n)
{
	return check_random(&random_state) % n;
}

static void change_field(struct step *step)
{
	enum script_field f;

	do
		f = below(N_FIELDS);
	while (!step_allows(step, f));
	step->field[f] = step->field[f] != 0 && below(2) == 0
				 ? 0
				 : script_pick_value(f, &random_state);
}

/* Steps interact only if they meet, so a new one tends to resemble another. */
static struct step random_step(const struct step *like)
{
	static const enum script_field common[] = {F_KEY,   F_NODE,  F_COUNT,
						   F_AGAIN, F_GROUP, F_AFTER};
	struct step step = {.verb = script_pick_verb(&random_state)};

	for (size_t i = 0; i < sizeof(common) / sizeof(*common); i++)
		if (below(4) == 0)
			step.field[common[i]] =
				script_pick_value(common[i], &random_state);
		else if (below(2) == 0)
			step.field[common[i]] = like->field[common[i]];
	step.field[F_QUEUE] =
		step_allows(like, F_QUEUE) ? like->field[F_QUEUE] : below(2);
	step.field[F_VALUE] = script_pick_value(F_VALUE, &random_state);
	if (below(6) == 0)
		step.field[F_MS] = script_pick_value(F_MS, &random_state);
	while (below(5) < 2)
		change_field(&step);
	return step;
}

static void insert_step(struct script *s, size_t at, struct step step)
{
	if (s->n == SCRIPT_STEPS)
		return;
	memmove(&s->steps[at + 1], &s->steps[at], (s->n++ - at) * sizeof(step));
	s->steps[at] = step;
}

static void remove_step(struct script *s, size_t at)
{
	if (at < s->n)
		memmove(&s->steps[at], &s->steps[at + 1],
			(--s->n - at) * sizeof(struct step));
}

/* A state in the corpus is often one plain step away from a bug. Trying such a step
 * is cheap, because only that step needs the twin. */
static void append_plain_step(struct script *s)
{
	struct step step = {.verb = script_pick_verb(&random_state)};

	for (size_t i = 0; i < s->n; i++)
		if (step_allows(&s->steps[i], F_QUEUE))
			step.field[F_QUEUE] = s->steps[i].field[F_QUEUE];
	step.field[F_VALUE] = 1;
	step.field[F_NODE] = below(2) == 0 ? 1 + below(2) : 0;
	step.field[F_COUNT] = below(2) == 0 ? 3 : 0;
	step.field[F_MS] = below(3) == 0 ? 1000 : 0;
	insert_step(s, s->n, step);
}

static void mutate(struct script *s)
{
	struct step *some = &s->steps[below(s->n)];
	size_t at = 1 + below(s->n);
	size_t percent = below(100);

	if (percent < 40)
		append_plain_step(s);
	else if (percent < 52)
		insert_step(s, at, random_step(some));
	else if (percent < 70)
		insert_step(s, s->n, random_step(some));
	else if (percent < 73 && some != s->steps)
		insert_step(s, at, *some);
	else if (percent < 87)
		change_field(some);
	else
		remove_step(s, at);
}

static void parse_or_reset(struct script *s, const uint8_t *data, size_t size)
{
	static const char empty[] = "cluster nodes=2\n";

	if (!script_parse(s, (const char *)data, size) || s->n == 0)
		script_parse(s, empty, strlen(empty));
}

/* ---- The interface of libFuzzer ---- */

size_t LLVMFuzzerCustomMutator(uint8_t *data, size_t size, size_t max_size,
			       unsigned seed)
{
	static struct script s;

	random_state = seed;
	parse_or_reset(&s, data, size);
	if (below(2) == 0)
		remove_idle_steps(&s);
	do
		mutate(&s);
	while (below(2) == 0);
	return script_format(&s, (char *)data, max_size);
}

/* Insert a few consecutive steps of another script. */
size_t LLVMFuzzerCustomCrossOver(const uint8_t *data, size_t size,
				 const uint8_t *other_data, size_t other_size,
				 uint8_t *out, size_t max_size, unsigned seed)
{
	static struct script s, other;

	random_state = seed;
	if (below(8) != 0)
		return 0; /* libFuzzer would use it for half of all inputs. */
	parse_or_reset(&s, data, size);
	parse_or_reset(&other, other_data, other_size);
	size_t at = 1 + below(s.n);
	size_t from = 1 + below(other.n);

	for (size_t n = 1 + below(6); n > 0 && from < other.n; n--)
		insert_step(&s, at++, other.steps[from++]);
	return script_format(&s, (char *)out, max_size);
}

/* After a failed check, libFuzzer exits without flushing the message. */
int LLVMFuzzerInitialize(int *argc, char ***argv)
{
	(void)argc;
	(void)argv;
	return setvbuf(stdout, NULL, _IOLBF, 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static struct script script;
	struct sequence s = {0};
	uint64_t hash = 0, version = UINT64_MAX;

	parse_or_reset(&script, data, size);
	for (size_t i = 0; i < script.n; i++) {
		struct prefix *p = extend_prefix(&hash, &script.steps[i]);
		uint64_t before = version;

		s.replicas.skips_twin = p->hash == hash;
		sequence_step(&s, &script.steps[i]);
		version = version_of(s.replicas.machine);
		*p = (struct prefix){hash, version == before};
	}
	record_state(s.replicas.machine);
	s.replicas.skips_twin = false;
	sequence_finish(&s);
	return 0;
}
