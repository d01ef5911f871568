/* SPDX-License-Identifier: MIT */
/* The verbs of scripts, and their text form. */
#include "tests/unit/sequence/script.h"

#include <string.h>

#include "tests/unit/check.h"

#define N_OF(table) (sizeof(table) / sizeof((table)[0]))
#define LINE_SIZE   512

static_assert(N_FIELDS <= 64, "a verb has one bit for each field");

#define F(id)	 (UINT64_C(1) << F_##id)
#define ENTRY	 (F(MS) | F(SKEW) | F(MORE))
#define ON_NODE	 (ENTRY | F(LATE) | F(NODE))
#define ON_QUEUE (ON_NODE | F(USER) | F(QUEUE))
#define NEW_KEY                                                                \
	(ON_QUEUE | F(KEY) | F(COUNT) | F(NOTE) | F(TEXT) | F(ONCE) | F(RETAIN))
#define ON_KEY	(ON_QUEUE | F(KEY) | F(COUNT) | F(FENCED))
#define SHARE	(ON_NODE | F(PLAN) | F(WEIGHT) | F(DRAINING) | F(CLIENT))
#define FAILURE (ON_KEY | F(TEXT) | F(CAUSE) | F(BLAME) | F(DISK))
#define ATTRIBUTES                                                             \
	(F(PRIORITY) | F(AT) | F(GROUP) | F(AFTER) | F(AFTER_OTHER) |          \
	 F(AFTER_QUEUE) | F(SETS))

#define ITEM(id) .kind = VERB_##id
#define OP(id)	 .kind = VERB_REQUEST, .op = RING_##id
/* The fuzzer prefers the policies that decide which key starts, and where. */
#define SCHEDULES(kind)                                                        \
	((kind) == RING_KIND_LIMIT || (kind) == RING_KIND_RATE ||              \
	 (kind) == RING_KIND_SPREAD)
#define POLICY(id, name, type, ...)                                            \
	{"set-" name, SCHEDULES(RING_KIND_##type) ? 6 : 2,                     \
	 ON_QUEUE | F(VALUE) | F(UNLINK), OP(SET_POLICY),                      \
	 .policy = RING_POLICY_##id},

static const struct verb verbs[] = {
	{"cluster", 0,
	 F(LEVEL) | F(NODES) | F(SEED) | F(OWNER) | F(ATTEMPTS) | F(KEEP) |
		 F(GRACE),
	 ITEM(CLUSTER)},
	{"claim", 10, NEW_KEY | F(VALUES), OP(CLAIM)},
	{"submit-here", 2, NEW_KEY, OP(CLAIM), .then = RING_RETURN},
	{"submit", 36,
	 NEW_KEY | ATTRIBUTES | F(OPEN) | F(PARTIAL) | F(AGAIN) | F(EXCLUSIVE) |
		 F(BATCH_ITEM),
	 OP(SUBMIT)},
	{"offer", 3, ON_KEY | F(PRODUCER), OP(OFFER)},
	{"note", 2, ON_KEY | F(NOTE) | F(PARTIAL) | F(PRODUCER) | F(KEPT),
	 OP(NOTE)},
	{"edit", 2, ON_KEY | F(NOTE), OP(EDIT)},
	{"set", 8, ON_KEY | ATTRIBUTES | F(TEXT) | F(PRODUCER), OP(SET)},
	{"take", 20, ON_KEY | F(UNSUPERVISED), OP(TAKE)},
	{"fail", 10, ON_QUEUE | F(KEY) | F(COUNT), OP(TAKE), .then = RING_GIVE},
	{"succeed", 10, ON_QUEUE | F(KEY) | F(COUNT), OP(TAKE),
	 .then = RING_KEEP},
	{"retake", 8, ON_KEY, OP(TAKE), .is_retake = true},
	{"begin", 2, ON_KEY, OP(BEGIN)},
	{"give", 14, FAILURE | F(IMPLICIT) | F(EXCUSED) | F(SOLE), OP(GIVE)},
	{"park", 5, FAILURE | F(SPENT) | F(PRODUCER) | F(IMPLICIT), OP(PARK)},
	{"return", 3, ON_KEY | F(IMPLICIT), OP(RETURN)},
	{"let", 5, ON_KEY | F(IMPLICIT) | F(RECEIVER), OP(LET)},
	{"cancel", 8, ON_KEY, OP(CANCEL)},
	{"retry", 6, ON_KEY | F(TEXT), OP(RETRY)},
	{"finish", 8, ON_KEY | F(PRODUCER) | F(FORCED) | F(UNLINK), OP(FINISH)},
	{"keep", 8, ON_KEY | F(TEXT) | F(RETAIN) | F(SKIPPED) | F(SILENT),
	 OP(KEEP)},
	{"demand", 12,
	 ON_QUEUE | F(COUNT) | F(VALUE) | F(UNSUPERVISED) | F(BY_NAME),
	 OP(DEMAND)},
	{"make-queue", 1, ON_QUEUE | F(VALUE), OP(MAKE_QUEUE)},
	{"remove-queue", 2, ON_QUEUE, OP(REMOVE_QUEUE)},
	{"mark-queue", 3, ON_QUEUE | F(VALUE) | F(TEXT) | F(MARK) | F(COMMAND),
	 OP(MARK_QUEUE)},
	{"memory", 2, ON_NODE | F(VALUE), OP(MEMORY)},
	{"prolong", 1, ON_NODE | F(VALUE), OP(PROLONG)},
	{"elect", 1, ON_NODE, OP(ELECT)},
	{"ttl", 1, ON_NODE | F(VALUE), OP(SET_TTL)},
	{"seats", 1, ON_NODE | F(VALUE), OP(SET_SEATS)},
	{"stand", 1, ON_NODE | F(VALUE) | F(NOTE), OP(STAND)},
	{"try", 1, ON_NODE | F(VALUE), OP(TRY)},
	{"value", 1, ON_NODE | F(VALUE) | F(NOTE), OP(VALUE)},
	{"resign", 1, ON_NODE | F(VALUE) | F(EXIT), OP(RESIGN)},
	{"remove-election", 1, ON_NODE, OP(REMOVE)},
	{"expire", 1, ENTRY | F(LATE), ITEM(EXPIRE)},
	{"up", 12, SHARE | F(GRACE) | F(SAME) | F(CLEAN), ITEM(UP)},
	{"down", 8, ON_NODE | F(PLAN) | F(CLEAN), ITEM(DOWN)},
	{"share", 5, SHARE | F(DISK) | F(ELASTIC), ITEM(SHARE)},
	{"balance", 4, ON_NODE | F(VALUE) | F(COUNT), ITEM(BALANCE)},
	{"release", 2, ON_NODE | F(QUEUE) | F(KEY), ITEM(RELEASE)},
	{"step", 2, ENTRY, ITEM(STEP)},
	{"level", 2, ENTRY | F(LEVEL), ITEM(LEVEL)},
	{"deliver", 3, ENTRY, ITEM(DELIVER)},
	{"tick", 4, F(MS), ITEM(TICK)},
	{"restore", 1, F(MS), ITEM(RESTORE)},
	RING_POLICIES(POLICY)};

#define FIELD(id, name, ...)                                                   \
	{name, (const uint32_t[]){__VA_ARGS__},                                \
	 N_OF(((const uint32_t[]){__VA_ARGS__}))},

static const struct {
	const char *name;
	const uint32_t *values;
	size_t n;
} fields[N_FIELDS] = {SCRIPT_FIELDS(FIELD)};

/* Split text at the first separator. Returns the part before it. */
static struct ring_bytes split(struct ring_bytes *text, char separator)
{
	struct ring_bytes head = {text->base, 0};

	while (text->len > 0) {
		text->len--;
		if (*text->base++ == separator)
			break;
		head.len++;
	}
	return head;
}

static bool is_word(struct ring_bytes word, const char *name)
{
	return word.len > 0 && word.base[0] == name[0] &&
	       word.len == strlen(name) &&
	       memcmp(word.base, name, word.len) == 0;
}

static bool parse_field(struct step *step, struct ring_bytes word)
{
	struct ring_bytes name = split(&word, '=');
	enum script_field f = 0;
	uint64_t value = 0;

	while (f < N_FIELDS && !is_word(name, fields[f].name))
		f++;
	if (f == N_FIELDS || !step_allows(step, f))
		return false;
	for (size_t i = 0; i < word.len; i++) {
		unsigned digit = (unsigned)word.base[i] - '0';

		value = 10 * value + digit;
		if (digit > 9 || value > fields[f].values[fields[f].n - 1])
			return false;
	}
	step->field[f] = (uint32_t)value;
	return word.len > 0;
}

static bool parse_step(struct step *step, struct ring_bytes line)
{
	struct ring_bytes name = split(&line, ' ');

	*step = (struct step){.verb = verbs};
	while (!is_word(name, step->verb->name))
		if (++step->verb == verbs + N_OF(verbs))
			return false;
	while (line.len > 0)
		if (!parse_field(step, split(&line, ' ')))
			return false;
	return true;
}

bool script_parse(struct script *s, const char *text, size_t len)
{
	struct ring_bytes rest = {text, len};

	for (s->n = 0; rest.len > 0; s->n++)
		if (s->n == SCRIPT_STEPS ||
		    !parse_step(&s->steps[s->n], split(&rest, '\n')))
			return false;
	return true;
}

static size_t format_step(const struct step *step, char line[LINE_SIZE])
{
	size_t len = (size_t)snprintf(line, LINE_SIZE, "%s", step->verb->name);

	for (enum script_field f = 0; f < N_FIELDS; f++) {
		if (step->field[f] == 0 || !step_allows(step, f))
			continue;
		len += (size_t)snprintf(line + len, LINE_SIZE - len, " %s=%u",
					fields[f].name, step->field[f]);
		check(len < LINE_SIZE, "the step is too long");
	}
	line[len] = '\n';
	return len + 1;
}

size_t script_format(const struct script *s, char *out, size_t size)
{
	size_t used = 0;

	for (size_t i = 0; i < s->n; i++) {
		char line[LINE_SIZE];
		size_t len = format_step(&s->steps[i], line);

		if (len > size - used)
			break;
		memcpy(out + used, line, len);
		used += len;
	}
	return used;
}

const struct verb *script_pick_verb(uint64_t *random)
{
	const struct verb *verb = verbs;
	uint64_t total = 0;

	for (size_t i = 0; i < N_OF(verbs); i++)
		total += verbs[i].weight;
	for (uint64_t n = check_random(random) % total; n >= verb->weight;
	     verb++)
		n -= verb->weight;
	return verb;
}

uint32_t script_pick_value(enum script_field field, uint64_t *random)
{
	return fields[field].values[check_random(random) % fields[field].n];
}
