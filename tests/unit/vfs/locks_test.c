/* SPDX-License-Identifier: MIT */
#include "fs/vfs/locks.h"

#include <errno.h>
#include <stdbool.h>
#include <string.h>

#include "tests/unit/check.h"

/* ---- Rule by rule ---- */

static struct lock_owner owner[16];

static struct lock_wish wish(uint64_t id, int who, bool exclusive)
{
	return (struct lock_wish){
		.id = id, .owner = &owner[who], .exclusive = exclusive};
}

static int ask(struct locks *l, int who, bool exclusive)
{
	struct lock_wish w = wish(1, who, exclusive);

	return locks_ask(l, &w, false);
}

static void drop(struct locks *l, int who)
{
	locks_drop(l, &owner[who]);
}

static const struct lock_wish *granted(struct locks *l)
{
	int rc = 0;
	const struct lock_wish *w = locks_next(l, &rc);

	check_int(rc, 0);
	return w;
}

static void finish(struct locks *l)
{
	for (size_t i = 0; i < sizeof(owner) / sizeof(owner[0]); i++)
		locks_drop(l, &owner[i]);
	check(granted(l) == NULL, "nobody waits");
	locks_destroy(l);
}

static void test_modes(void)
{
	struct locks *l = locks_create();

	check_int(ask(l, 0, false), 0);
	check_int(ask(l, 1, false), 0);
	check_int(ask(l, 2, true), -EWOULDBLOCK);
	drop(l, 0);
	drop(l, 0); /* twice does no harm */
	check_int(ask(l, 2, true), -EWOULDBLOCK);
	drop(l, 1);
	check_int(ask(l, 2, true), 0);
	check_int(ask(l, 2, true), 0);
	check_int(ask(l, 0, false), -EWOULDBLOCK);
	struct lock_wish other = wish(2, 0, true);

	check_int(locks_ask(l, &other, false), 0);
	finish(l);
	ok("a lock is shared or exclusive, and locks are independent");
}

static void test_order(void)
{
	struct locks *l = locks_create();
	struct lock_wish writer = wish(1, 1, true), reader = wish(1, 2, false);

	check_int(ask(l, 0, false), 0);
	check_int(locks_ask(l, &writer, true), -EINPROGRESS);
	check_int(locks_ask(l, &reader, true), -EINPROGRESS);
	check_int(ask(l, 3, false), -EWOULDBLOCK);
	check_int(ask(l, 0, false), 0); /* has it already */
	check(granted(l) == NULL, "held by a reader");
	drop(l, 0);
	check(granted(l) == &writer, "the first");
	check(granted(l) == NULL, "and alone");
	drop(l, 1);
	check(granted(l) == &reader, "the next");
	finish(l);
	ok("an exclusive waiter is not starved by shared ones");
}

static void test_cancel(void)
{
	struct locks *l = locks_create();
	struct lock_wish writer = wish(1, 1, true), reader = wish(1, 2, false);

	check_int(ask(l, 0, false), 0);
	check_int(locks_ask(l, &writer, true), -EINPROGRESS);
	check_int(locks_ask(l, &reader, true), -EINPROGRESS);
	locks_cancel(l, &writer);
	check(granted(l) == &reader, "nobody is before it any more");
	finish(l);
	ok("if a waiter gives up, the next ones proceed");
}

static void test_convert(void)
{
	struct locks *l = locks_create();
	struct lock_wish writer = wish(1, 1, true), back = wish(1, 0, false);
	struct lock_wish up = wish(1, 0, true);

	check_int(ask(l, 0, false), 0);
	check_int(ask(l, 0, true), 0);
	check_int(ask(l, 0, false), 0);
	check_int(ask(l, 1, false), 0);
	check_int(ask(l, 0, true), -EWOULDBLOCK);
	drop(l, 1);
	check_int(ask(l, 1, true), 0); /* 0 has lost its lock */
	drop(l, 1);

	check_int(ask(l, 0, true), 0);
	check_int(locks_ask(l, &writer, true), -EINPROGRESS);
	check_int(locks_ask(l, &back, true), -EINPROGRESS);
	check(granted(l) == &writer, "it came in between");
	drop(l, 1);
	check(granted(l) == &back, "then the other mode");
	check_int(ask(l, 2, false), 0);
	check_int(locks_ask(l, &up, true), -EINPROGRESS);
	drop(l, 2);
	check(granted(l) == &up, "alone at last");
	finish(l);
	ok("a request for the other mode first releases the lock");
}

static void test_versions(void)
{
	struct locks *l = locks_create();
	struct lock_wish old = wish(1, 1, true), fresh = wish(1, 2, true);
	int rc;

	fresh.version = 1;
	check_int(ask(l, 0, true), 0);
	check_int(locks_ask(l, &old, true), -EINPROGRESS);
	locks_renew(l, 1, 0);
	check(granted(l) == NULL, "it is as it was");
	check_int(locks_ask(l, &fresh, false), 0);
	check(locks_next(l, &rc) == &old && rc == -ESTALE, "over: %d", rc);
	drop(l, 0); /* no effect on the new one */
	check_int(ask(l, 3, true), 0);
	finish(l);
	ok("a new version of a file has a new lock, and old waiters are told");
}

/* The load of an attacker: one lock, and as many waiters as there are threads.
 * All of them arrive, some leave, and the others get the lock; none of this may
 * make the loop look at more than a few waiters. */
static void test_cost(void)
{
	enum {
		MANY = 30000,
		STEP = 8
	};
	struct locks *l = locks_create();
	struct lock_owner *owners = calloc(MANY, sizeof(*owners));
	struct lock_wish *wishes = calloc(MANY, sizeof(*wishes));
	uint64_t before = 0;
	int rc;

	check_int(ask(l, 0, true), 0);
	for (size_t i = 0; i < MANY; i++) {
		wishes[i] = wish(1, 0, i % 1000 == 0);
		wishes[i].owner = &owners[i];
		check_int(locks_ask(l, &wishes[i], true), -EINPROGRESS);
	}
	for (size_t i = 1; i < MANY; i += 2)
		locks_cancel(l, &wishes[i]);
	drop(l, 0);
	check(locks_cost(l) <= STEP * MANY, "%llu steps to wait",
	      (unsigned long long)locks_cost(l));
	for (size_t i = 0; i < MANY; i += 2) {
		before = locks_cost(l);
		if (i % 1000 == 0 || i % 1000 == 2) /* exclusive, or next */
			for (size_t k = i < 1000 ? 0 : i - 1000; k < i; k++)
				locks_drop(l, &owners[k]);
		check(locks_next(l, &rc) == &wishes[i], "number %zu", i);
		check(locks_cost(l) - before < 1000 + STEP, "%llu steps",
		      (unsigned long long)(locks_cost(l) - before));
	}
	for (size_t i = 0; i < MANY; i++)
		locks_drop(l, &owners[i]);
	check(locks_cost(l) <= 2 * STEP * MANY, "%llu steps in all",
	      (unsigned long long)locks_cost(l));
	free(owners);
	free(wishes);
	finish(l);
	ok("%d waiters for one lock cost at most %d steps each", MANY,
	   2 * STEP);
}

/* ---- Against a plain model ---- */

enum {
	N_OWNERS = 6,
	N_IDS = 2,
	N_WISHES = 8,
	ROUNDS = 300000,
};

enum mode {
	NONE,
	SHARED,
	ALONE
};

/* The holders, and the queue of waiters. */
static struct model {
	enum mode has[N_OWNERS];
	struct lock_wish *row[N_WISHES];
	size_t n;
	uint64_t version;
} models[N_IDS];

static struct lock_wish wishes[N_WISHES];
static bool used[N_WISHES];
static size_t n_waited;

static struct lock_owner *owner_of(uint64_t id, int who)
{
	return &owner[id * N_OWNERS + (uint64_t)who];
}

static int number(const struct lock_wish *w)
{
	return (int)(w->owner - owner) % N_OWNERS;
}

static bool model_may(const struct model *m, int who, bool exclusive)
{
	for (int i = 0; i < N_OWNERS; i++)
		if (i != who &&
		    (m->has[i] == ALONE || (exclusive && m->has[i] != NONE)))
			return false;
	return true;
}

static void model_remove(struct model *m, size_t at)
{
	m->n--;
	memmove(&m->row[at], &m->row[at + 1], (m->n - at) * sizeof(m->row[0]));
}

/* Grant from the front of the queue, and check that l does the same. */
static void model_serve(struct model *m, struct locks *l)
{
	while (m->n > 0 &&
	       model_may(m, number(m->row[0]), m->row[0]->exclusive)) {
		struct lock_wish *w = m->row[0];

		m->has[number(w)] = w->exclusive ? ALONE : SHARED;
		model_remove(m, 0);
		check(granted(l) == w, "owner %d is next", number(w));
		used[w - wishes] = false;
	}
	check(granted(l) == NULL, "nobody else");
}

/* Return whether nobody waits, or only waiters that can share with w. */
static bool model_is_next(const struct model *m, const struct lock_wish *w)
{
	for (size_t i = 0; i < m->n; i++)
		if (w->exclusive || m->row[i]->exclusive)
			return false;
	return true;
}

static void step_ask(struct locks *l, uint64_t *seed)
{
	size_t slot = check_random(seed) % N_WISHES;
	int who = (int)(check_random(seed) % N_OWNERS);
	uint64_t id = check_random(seed) % N_IDS;
	bool may_wait = check_random(seed) % 2;
	struct model *m = &models[id];
	struct lock_wish *w = &wishes[slot];

	if (used[slot])
		return;
	*w = wish(id, 0, check_random(seed) % 2);
	w->owner = owner_of(id, who);
	w->version = m->version;
	enum mode wants = w->exclusive ? ALONE : SHARED;
	int rc = locks_ask(l, w, may_wait);

	if (m->has[who] != wants) {
		m->has[who] = NONE;
		if (model_is_next(m, w) && model_may(m, who, w->exclusive)) {
			m->has[who] = wants;
		} else if (may_wait) {
			check_int(rc, -EINPROGRESS);
			m->row[m->n++] = w;
			used[slot] = true;
			n_waited++;
		}
	}
	if (!used[slot])
		check_int(rc, m->has[who] == wants ? 0 : -EWOULDBLOCK);
	model_serve(m, l);
}

static void step_drop(struct locks *l, uint64_t *seed)
{
	int who = (int)(check_random(seed) % N_OWNERS);
	uint64_t id = check_random(seed) % N_IDS;

	locks_drop(l, owner_of(id, who));
	models[id].has[who] = NONE;
	model_serve(&models[id], l);
}

static void step_cancel(struct locks *l, uint64_t *seed)
{
	struct model *m = &models[check_random(seed) % N_IDS];

	if (m->n == 0)
		return;
	size_t at = check_random(seed) % m->n;
	struct lock_wish *w = m->row[at];

	model_remove(m, at);
	locks_cancel(l, w);
	used[w - wishes] = false;
	model_serve(m, l);
}

static void step_renew(struct locks *l, uint64_t *seed)
{
	uint64_t id = check_random(seed) % N_IDS;
	struct model *m = &models[id];
	int rc;

	locks_renew(l, id, ++m->version);
	for (size_t i = 0; i < m->n; i++) {
		check(locks_next(l, &rc) == m->row[i] && rc == -ESTALE,
		      "number %zu is told", i);
		used[m->row[i] - wishes] = false;
	}
	m->n = 0;
	memset(m->has, 0, sizeof(m->has));
}

static void test_random(uint64_t seed)
{
	struct locks *l = locks_create();

	for (int i = 0; i < ROUNDS; i++) {
		switch (check_random(&seed) % 16) {
		case 0:
			step_renew(l, &seed);
			break;
		case 1:
		case 2:
			step_cancel(l, &seed);
			break;
		case 3:
		case 4:
		case 5:
		case 6:
		case 7:
			step_drop(l, &seed);
			break;
		default:
			step_ask(l, &seed);
		}
	}
	for (uint64_t id = 0; id < N_IDS; id++)
		while (models[id].n > 0)
			step_cancel(l, &seed);
	check(n_waited > ROUNDS / 100, "only %zu waited", n_waited);
	finish(l);
	ok("%d random steps agree with a simple model; %zu of them waited",
	   ROUNDS, n_waited);
}

int main(int argc, char **argv)
{
	uint64_t seed = check_seed(argc, argv);

	test_modes();
	test_order();
	test_cancel();
	test_convert();
	test_versions();
	test_cost();
	test_random(seed);
	return 0;
}
