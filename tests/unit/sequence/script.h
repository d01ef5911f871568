/* SPDX-License-Identifier: MIT */
/* A script is a sequence of valid operations for the state machine, as text.
 * Each line is a step, which has a verb and any of that verb's fields:
 *
 *   cluster nodes=2
 *   submit queue=1 count=3 group=1
 *   set-group_limit queue=1 value=1
 *   take queue=1 node=2
 *   down node=2 ms=6000
 *
 * A field that is left out is 0. A step has no ids or tokens, and need not name
 * its key or node, so it still has an effect after earlier steps have changed. */
#ifndef TESTS_UNIT_SEQUENCE_SCRIPT_H
#define TESTS_UNIT_SEQUENCE_SCRIPT_H

#include "ring/machine/machine.h"
#include "ring/machine/old_levels.h"

#define SCRIPT_STEPS  64
#define SCRIPT_NODES  5
#define SCRIPT_QUEUES 2	 /* "q1" and "q2"; queue 0 is the top level */
#define SCRIPT_KEYS   24 /* "k1" to "k24" in each queue */
#define SCRIPT_COUNT  8

/* X(ID, name, values...). The fuzzer picks from the values. The last one is the
 * field's maximum. Fields without a comment are members of struct ring_args,
 * ring_settings, machine_up or machine_share. */
/* clang-format off */
#define SCRIPT_FIELDS(X) \
	X(QUEUE, "queue", 1, 1, 1, SCRIPT_QUEUES) \
	/* 0: the first key that is in the right state for the verb. */ \
	X(KEY, "key", 1, 1, 2, 2, 3, 4, 5, SCRIPT_KEYS) \
	/* 0: the node that has the key, or else the first that is up. */ \
	X(NODE, "node", 1, 1, 1, 2, 2, 2, 3, 4, SCRIPT_NODES) \
	/* The number of keys or workers; 0 means 1. */ \
	X(COUNT, "count", 2, 2, 3, 3, 4, SCRIPT_COUNT) \
	/* A policy's value, a mark, a candidate, and so on. */ \
	X(VALUE, "value", 1, 1, 1, 1, 1, 2, 2, 3, 4, 5, 6) \
	/* Machine time since the previous entry. */ \
	X(MS, "ms", 1, 30, 200, 1000, 1000, 3000, 7000, 61000, 3600000, 700000000) \
	/* The leader's wall clock is behind by so many seconds. */ \
	X(SKEW, "skew", 1, 100) \
	/* The next step is in the same entry. */ \
	X(MORE, "more", 1) \
	/* The step reaches the log only with a later `deliver`. */ \
	X(LATE, "late", 1) \
	/* 0 is the owner of the mount. */ \
	X(USER, "user", 1, 2) \
	/* The length of the note, and that of all other texts. */ \
	X(NOTE, "note", 3, 100, 60000, RING_NOTE_MAX) \
	X(TEXT, "text", 5, 200) \
	/* Dependencies: a key of the same queue, one of the next queue, and a
	 * whole queue. */ \
	X(AFTER, "after", 1, 1, 2, 2, 3, 4) \
	X(AFTER_OTHER, "after_other", 1, 2, 3) \
	X(AFTER_QUEUE, "after_queue", 1, SCRIPT_QUEUES) \
	/* The attributes that are set even if they are 0. */ \
	X(SETS, "sets", 1, 2, 4, 8, 16, 32) \
	/* The submission is not complete. */ \
	X(OPEN, "open", 1) \
	/* The operation names the token. */ \
	X(FENCED, "fenced", 1) \
	/* Keys move in this many steps, plus one. */ \
	X(PLAN, "plan", 1, 2, 4) \
	/* The node comes up again without having been restarted. */ \
	X(SAME, "same", 1) \
	/* The node was stopped, and did not crash. */ \
	X(CLEAN, "clean", 1) \
	/* A mark that VALUE does not reach, and the digest of its command. */ \
	X(MARK, "mark", RING_MARK_CREATED, RING_MARK_RESERVE, RING_MARK_RENEW, RING_MARK_RELEASE) \
	X(COMMAND, "command", 1) \
	/* The leader's command has exited with this status, minus 1. */ \
	X(EXIT, "exit", 1, 2, 2, 256) \
	/* The number in the version of the node's values. */ \
	X(VALUES, "values", 1, 2) \
	/* The number of the node to which an offer is forwarded. */ \
	X(RECEIVER, "receiver", 1, 2, 2, 3, SCRIPT_NODES) \
	/* 0: the highest feature level. */ \
	X(LEVEL, "level", 1, 2, 3, 4, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, RING_LEVEL) \
	/* The number of nodes at the start; 0 means 1. */ \
	X(NODES, "nodes", 2, 2, 3) \
	/* Varies the order in which the twin is loaded. */ \
	X(SEED, "seed", 1, 2, 3, 4, 5, 6, 7) \
	X(OWNER, "claims_owner", 1) \
	X(ATTEMPTS, "attempts", 1, 2, 3) \
	X(KEEP, "keep", 1, 100) \
	X(WEIGHT, "weight", 1, 2) \
	X(GRACE, "grace", 1000, 60000) \
	X(CLIENT, "client", 1) \
	X(DRAINING, "draining", 1) \
	X(ELASTIC, "elastic", 1, 2) \
	X(DISK, "disk", 1, 2, RING_DISK_FULL) \
	X(ONCE, "once", 1) \
	X(PARTIAL, "partial", 1) \
	X(AGAIN, "again", 1) \
	X(EXCLUSIVE, "exclusive", 1) \
	X(PRIORITY, "priority", 1, 2) \
	X(AT, "at", 1, 1000, 20000) \
	X(GROUP, "group", 1, 1, 2, 3) \
	X(RETAIN, "retain", 5) \
	X(UNSUPERVISED, "unsupervised", 1) \
	X(BY_NAME, "by_name", 1) \
	X(IMPLICIT, "implicit", 1) \
	X(EXCUSED, "excused", 1) \
	X(SOLE, "sole", 1) \
	X(SPENT, "spent", 1) \
	X(CAUSE, "cause", 1, 2, 3, 4, 5, 6, RING_CAUSE_WORKER_DIED) \
	X(BLAME, "blame", BLAME_UNDECIDED, BLAME_PLACE) \
	X(SKIPPED, "skipped", 1) \
	X(SILENT, "silent", 1) \
	X(PRODUCER, "producer", 1) \
	X(FORCED, "forced", 1) \
	X(BATCH_ITEM, "batch_item", 1) \
	X(KEPT, "kept", 1, 3, 100, 60000, RING_NOTE_MAX) \
	X(UNLINK, "unlink", 1)

enum script_field {
#define X(id, ...) F_##id,
	SCRIPT_FIELDS(X)
#undef X
	N_FIELDS
};
/* clang-format on */

enum verb_kind {
	VERB_CLUSTER, /* has an effect only as the first step */
	VERB_REQUEST,
	VERB_UP,
	VERB_DOWN,
	VERB_SHARE,
	VERB_BALANCE,
	VERB_RELEASE,
	VERB_EXPIRE,
	VERB_STEP,
	VERB_LEVEL,
	VERB_DELIVER, /* the latest step with late=1, even a second time */
	VERB_TICK,    /* an empty entry */
	VERB_RESTORE, /* a new cluster without nodes, from a backup */
};

struct verb {
	const char *name;
	unsigned weight; /* how often the fuzzer picks it */
	uint64_t fields; /* a bit for each enum script_field */
	enum verb_kind kind;
	enum ring_op_type op;
	enum ring_op_type then; /* follows op in the same request; or 0 */
	enum ring_policy policy;
	bool is_retake; /* it picks keys that a restart has reserved */
};

struct step {
	const struct verb *verb;
	uint32_t field[N_FIELDS];
};

struct script {
	struct step steps[SCRIPT_STEPS];
	size_t n;
};

/* Returns false if text is malformed, or has too many steps. */
bool script_parse(struct script *s, const char *text, size_t len);
/* Write as many whole steps as fit, without a NUL. Returns their length. */
size_t script_format(const struct script *s, char *out, size_t size);

/* For the fuzzer. random is the state of check_random(). */
const struct verb *script_pick_verb(uint64_t *random);
uint32_t script_pick_value(enum script_field field, uint64_t *random);

static inline bool step_allows(const struct step *step, enum script_field field)
{
	return (step->verb->fields >> field & 1) != 0;
}

#endif
