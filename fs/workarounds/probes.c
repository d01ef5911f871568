/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/probes.h"

#include <string.h>

#include "fs/workarounds/program.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

enum {
	THREADS_MAX = 4096,
	INSPECTIONS_MAX = 16, /* of one thread in PERIOD_MS */
	PERIOD_MS = 10000,
	PLAIN_MAX = 2, /* so many creates without a probe use them all up */
};

struct thread {
	pid_t tid;
	unsigned n_inspections; /* left until renew_ms */
	unsigned n_plain;
	struct probes probes;
	uint64_t probed, refused; /* hashes of names, or 0 */
	uint64_t renew_ms;
};

static struct thread *thread_of(pid_t tid)
{
	static struct thread threads[THREADS_MAX];
	struct thread *t = &threads[(unsigned)tid % THREADS_MAX];

	if (t->tid != tid)
		*t = (struct thread){.tid = tid};
	return t;
}

static uint64_t hash_of(const char *name)
{
	return hash_bytes(name, strlen(name));
}

void probes_renew_inspections(pid_t tid)
{
	struct thread *t = thread_of(tid);

	t->n_inspections = INSPECTIONS_MAX;
	t->n_plain = 0;
	t->renew_ms = boot_ms() + PERIOD_MS;
}

bool probes_take_inspection(pid_t tid)
{
	struct thread *t = thread_of(tid);

	if (boot_ms() >= t->renew_ms)
		probes_renew_inspections(tid);
	if (t->n_inspections == 0)
		return false;
	t->n_inspections--;
	return true;
}

void probes_on_lookup(pid_t tid, const char *name)
{
	struct thread *t = thread_of(tid);
	uint64_t hash = hash_of(name);

	if (t->probed != hash)
		t->probes = (struct probes){0};
	t->probed = hash;
	t->probes.n_lookups++;
	if (t->refused == hash || program_may_set_attributes(tid, true))
		t->probes.may_have_touched = true;
}

void probes_on_refusal(pid_t tid, const char *name)
{
	thread_of(tid)->refused = hash_of(name);
}

struct probes probes_take(pid_t tid, const char *name)
{
	struct thread *t = thread_of(tid);
	bool is_probed = t->probed == hash_of(name);

	t->probed = 0;
	if (is_probed && t->probes.n_lookups == 1 && ++t->n_plain == PLAIN_MAX)
		t->n_inspections = 0;
	return is_probed ? t->probes : (struct probes){0};
}
