/* SPDX-License-Identifier: MIT */
/* For the tests of what the machine remembers: one node at the newest feature
 * level, with the default settings, in virtual time and with a real store. A
 * twin, which was loaded from that store, applies the same entries. */
#ifndef TESTS_UNIT_MACHINE_MEMORY_RIG_H
#define TESTS_UNIT_MACHINE_MEMORY_RIG_H

#include <errno.h>
#include <stdarg.h>

#include "gossip/base/duration.h"
#include "gossip/base/mem.h"
#include "ring/disk/store.h"
#include "ring/machine/machine.h"
#include "ring/machine/old_levels.h"
#include "tests/unit/scratch.h"

#define MIB	(UINT64_C(1) << 20)
#define KEEP_MS (RING_KEEP_S * SECOND_MS)

static struct {
	struct machine *k, *twin;
	struct store *store;
	struct buf entry;
	uint64_t index, now_ms;
	struct machine_origin me;
	struct machine_answer answer; /* to the last operation */
	uint32_t uid;		      /* who asks */
	uint32_t owner;		      /* of the mount */
} w;

static char filler[RING_NOTE_MAX];
static enum ring_claims world_claims = RING_CLAIMS_ANY; /* for world_begin() */

static inline void on_answer(void *data, const struct machine_origin *origin,
			     int rc, const struct machine_answer *answers,
			     size_t n)
{
	(void)data;
	check_int(rc, 0);
	w.me.epoch = origin->epoch;
	if (n > 0)
		w.answer = answers[n - 1];
}

static inline void begin_entry(uint64_t later_ms)
{
	w.entry.len = 0;
	w.now_ms += later_ms;
	machine_entry_begin(&w.entry, w.now_ms, w.now_ms * 1000);
}

static inline void commit(void)
{
	struct machine *const both[] = {w.k, w.twin};

	w.index++;
	for (size_t i = 0; i < 2 && both[i] != NULL; i++) {
		check_int(machine_apply(both[i], w.index, w.entry.base,
					w.entry.len),
			  0);
		machine_move_all(both[i]);
	}
}

/* Let time pass, and do what the leader's timer does then. Returns the number
 * of entries that this has taken. */
static inline unsigned pass(uint64_t ms)
{
	unsigned n = 0;

	for (w.now_ms += ms; machine_due(w.k).ms <= w.now_ms; n++) {
		check(n < 1000, "the machine never comes to rest");
		begin_entry(0);
		commit();
	}
	return n;
}

static inline struct ring_memory memory_of(const struct machine *k)
{
	struct ring_memory m;

	machine_memory(k, &m);
	return m;
}

static inline int load_key(void *k, const void *record, size_t len)
{
	return machine_load_key(k, record, len);
}

static inline void compare_twin(void)
{
	check(machine_hash(w.twin) == machine_hash(w.k), "the replicas differ");
	check_int(memory_of(w.twin).used, memory_of(w.k).used);
	check_int(memory_of(w.twin).pinned, memory_of(w.k).pinned);
}

/* Compare the twin, write the store, and load a new twin from it. */
static inline void snapshot(void)
{
	struct store_batch batch = {0};
	struct buf meta = {0}, rest = {0};
	char why[RING_ERRMSG_SIZE];

	if (w.twin != NULL)
		compare_twin();
	machine_destroy(w.twin);
	machine_collect(w.k, &batch);
	buf_u64(&batch.snapshot, w.index);
	check_int(store_write(w.store, &batch), 0);
	store_batch_finish(&batch);
	w.twin = machine_create(&(struct machine_events){0});
	machine_set_slice(w.twin, 1);
	check_int(store_load(w.store, load_key, w.twin, &meta, &rest, why), 0);
	check_int(machine_load_meta(w.twin, meta.base, meta.len), 0);
	check_int(machine_load_end(w.twin), 0);
	compare_twin();
	free(meta.base);
	free(rest.base);
}

static inline void restart_with_grace(uint32_t grace_ms)
{
	w.me.boot++;
	w.me.seq = w.me.floor = 1;
	begin_entry(1);
	machine_put_up(&w.entry,
		       &(struct machine_up){.id = w.me.id,
					    .life = {{(uint8_t)w.me.boot}},
					    .boot = w.me.boot,
					    .weight = 100,
					    .grace_ms = grace_ms,
					    .name = "n1",
					    .level = RING_LEVEL});
	commit();
}

static inline void restart(void)
{
	restart_with_grace(0);
}

/* The text is valid until the next call. */
__attribute__((format(printf, 1, 2))) static inline const char *
named(const char *format, ...)
{
	static char name[64];
	va_list args;

	va_start(args, format);
	(void)vsnprintf(name, sizeof(name), format, args);
	va_end(args);
	return name;
}

static inline const struct ring_key *key(uint32_t queue, const char *name)
{
	return machine_find_in(w.k, queue, name, strlen(name));
}

static inline const struct ring_queue *queue(uint32_t id)
{
	return machine_queue_id(w.k, id);
}

static inline int ask(uint32_t q, struct ring_op op)
{
	op.name = op.name != NULL ? op.name : "";
	op.args.queue = q;
	op.uid = w.uid;
	op.as_owner = w.uid == 0 || w.uid == w.owner;
	if (machine_op_is(op.type, OP_KEY) && key(q, op.name) != NULL)
		op.id = key(q, op.name)->id;
	begin_entry(1);
	machine_put_request(&w.entry, &w.me, &op, 1);
	commit();
	w.me.floor = ++w.me.seq;
	return w.answer.rc;
}

static inline int act(uint32_t q, enum ring_op_type type, const char *name)
{
	return ask(q, (struct ring_op){.type = type, .name = name});
}

static inline uint32_t make_queue(const char *name)
{
	check_int(act(RING_TOP, RING_MAKE_QUEUE, name), 0);
	return (uint32_t)w.answer.id;
}

static inline int set_policy(uint32_t q, enum ring_policy p, uint64_t value)
{
	return ask(q, (struct ring_op){.type = RING_SET_POLICY,
				       .id = p,
				       .token = value});
}

static inline void mark(uint32_t q, enum ring_mark which)
{
	check_int(ask(q, (struct ring_op){.type = RING_MARK_QUEUE,
					  .token = which}),
		  0);
}

static inline void set_limit(uint64_t mib)
{
	check_int(ask(RING_TOP,
		      (struct ring_op){.type = RING_MEMORY, .token = mib}),
		  0);
}

static inline int submit_with(uint32_t q, const char *name, uint32_t note_len,
			      struct ring_args args)
{
	args.is_complete = 1;
	return ask(q, (struct ring_op){.type = RING_SUBMIT,
				       .name = name,
				       .note = filler,
				       .note_len = note_len,
				       .args = args});
}

static inline int submit(uint32_t q, const char *name, uint32_t note_len)
{
	return submit_with(q, name, note_len, (struct ring_args){0});
}

static inline struct ring_args after(const char *what)
{
	return (struct ring_args){.after = {what, strlen(what) + 1}};
}

static inline void succeed(uint32_t q, const char *name)
{
	check_int(act(q, RING_TAKE, name), 0);
	check_int(act(q, RING_KEEP, name), 0);
}

/* Take a key, and end the attempt by type with the longest texts there are. */
static inline void fail(uint32_t q, const char *name, enum ring_op_type type)
{
	check_int(act(q, RING_TAKE, name), 0);
	check_int(
		ask(q, (struct ring_op){.type = type,
					.name = name,
					.note = filler,
					.note_len = RING_ERROR_MAX,
					.args.stderr_tail = {filler,
							     RING_STDERR_MAX}}),
		0);
}

/* Submit a key and let it succeed. Returns the answer to the submission. */
static inline int run_job(uint32_t q, const char *name, uint32_t note_len)
{
	int rc = submit(q, name, note_len);

	if (rc == 0)
		succeed(q, name);
	return rc;
}

static inline int run_once(uint32_t q, const char *name)
{
	int rc = ask(q, (struct ring_op){.type = RING_CLAIM,
					 .name = name,
					 .args.flags = RING_FLAG_ONCE});

	return rc != 0 ? rc : act(q, RING_KEEP, name);
}

/* Call it inside scratch_run(). */
static inline void world_begin(unsigned level, uint32_t keep_s, uint64_t mib)
{
	const struct ring_settings settings = {.vnodes = 16,
					       .claims = world_claims,
					       .max_attempts = 5,
					       .keep_s = keep_s};
	char why[RING_ERRMSG_SIZE];

	memset(filler, 'x', sizeof(filler));
	memset(&w, 0, sizeof(w));
	w.me.id.b[0] = 1;
	w.k = machine_create(&(struct machine_events){.on_answer = on_answer});
	check_int(store_open(scratch_dir, &w.store, why), 0);
	begin_entry(1);
	machine_put_settings(&w.entry, &(struct gossip_id){{7}}, &settings);
	commit();
	begin_entry(1);
	machine_put_level(&w.entry, level, machine_settings(w.k));
	commit();
	restart();
	set_limit(mib);
	snapshot();
}

static inline void world_end(const char *what)
{
	snapshot();
	machine_destroy(w.k);
	machine_destroy(w.twin);
	store_close(w.store);
	store_remove(scratch_dir);
	free(w.entry.base);
	ok("%s", what);
}

#endif
