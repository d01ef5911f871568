/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/probes.h"

#include <string.h>

#include "fs/workarounds/program.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

enum {
	INSPECTIONS_MAX = 16, /* for each thread in each PERIOD_MS */
	PERIOD_MS = 10000,
	/* After this many creates without an earlier lookup of the name, the thread
	 * gets no more inspections in this period. */
	DIRECT_CREATES_MAX = 2,
};

struct probing {
	unsigned n_inspections; /* the budget that is left until renew_ms */
	unsigned n_direct_creates;
	struct probes probes;
	/* Hashes of the last name that was looked up, and of the last one for which a
	 * SETATTR was refused; 0 if there is none. */
	uint64_t probed, refused;
	uint64_t renew_ms;
};

static struct probing *probing_of(struct tree *t, pid_t tid)
{
	struct caller *caller = caller_of(t, tid);

	if (caller->probing == NULL)
		caller->probing = xcalloc(1, sizeof(*caller->probing));
	return caller->probing;
}

static uint64_t hash_of(const char *name)
{
	return hash_bytes(name, strlen(name));
}

void probes_renew_inspections(struct tree *t, pid_t tid)
{
	struct probing *p = probing_of(t, tid);

	p->n_inspections = INSPECTIONS_MAX;
	p->n_direct_creates = 0;
	p->renew_ms = boot_ms() + PERIOD_MS;
}

bool probes_take_inspection(struct tree *t, pid_t tid)
{
	struct probing *p = probing_of(t, tid);

	if (boot_ms() >= p->renew_ms)
		probes_renew_inspections(t, tid);
	if (p->n_inspections == 0)
		return false;
	p->n_inspections--;
	return true;
}

void probes_on_lookup(struct tree *t, pid_t tid, const char *name)
{
	struct probing *p = probing_of(t, tid);
	uint64_t hash = hash_of(name);

	if (p->probed != hash)
		p->probes = (struct probes){0};
	p->probed = hash;
	p->probes.n_lookups++;
	if (p->refused == hash || program_may_set_attributes(tid, true))
		p->probes.may_have_touched = true;
}

void probes_on_refusal(struct tree *t, pid_t tid, const char *name)
{
	probing_of(t, tid)->refused = hash_of(name);
}

struct probes probes_take(struct tree *t, pid_t tid, const char *name)
{
	struct probing *p = probing_of(t, tid);
	bool is_probed = p->probed == hash_of(name);

	p->probed = 0;
	if (is_probed && p->probes.n_lookups == 1 &&
	    ++p->n_direct_creates == DIRECT_CREATES_MAX)
		p->n_inspections = 0;
	return is_probed ? p->probes : (struct probes){0};
}
