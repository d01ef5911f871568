/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/descendants.h"

#include <assert.h>
#include <signal.h>
#include <stdlib.h>

#include "gossip/base/util.h"

static bool pid_set_has(const struct pid_set *set, pid_t pid)
{
	for (size_t i = 0; i < set->n; i++)
		if (set->all[i] == pid)
			return true;
	return false;
}

static void pid_set_add(struct pid_set *set, pid_t pid)
{
	if (pid_set_has(set, pid))
		return;
	set->all = xgrown(set->all, set->n, &set->cap, sizeof(pid));
	set->all[set->n++] = pid;
}

void descendants_finish(struct descendants *d)
{
	free(d->groups.all);
	free(d->spared.all);
	free(d->ended.all);
}

/* Return whether process e belongs to d's command, which runs in a pool.
 * is_marked must already be set for e's parent. */
static bool belongs_to_command(struct descendants *d, const struct proc_tree *t,
			       const struct proc_entry *e)
{
	const struct proc_entry *parent = &t->all[e->parent];

	if (parent->is_marked || e->pid == d->command ||
	    e->group == d->command || pid_set_has(&d->groups, e->group))
		return true;
	if (parent->pid != d->worker || e->tag != d->tag)
		return false;
	if (!d->was_marked && e->session != d->session)
		pid_set_add(&d->spared, e->session);
	return !pid_set_has(&d->spared, e->session);
}

void descendants_mark(struct descendants *d, struct proc_tree *t)
{
	assert(d->command > 1 && (!d->is_pool || d->tag != 0));
	for (size_t i = 1; i < t->n; i++) {
		struct proc_entry *e = &t->all[i];

		e->is_marked = d->is_pool ? belongs_to_command(d, t, e)
					  : e->pid != d->worker;
		if (d->is_pool && e->is_marked && e->group > 1 &&
		    e->group != d->command && e->group != d->verb_group)
			pid_set_add(&d->groups, e->group);
	}
	d->was_marked = true;
}

void descendants_signal(const struct descendants *d, const struct proc_tree *t,
			int signo)
{
	kill(d->is_pool ? -d->command : d->command, signo);
	for (size_t i = 0; i < d->groups.n; i++)
		kill(-d->groups.all[i], signo);
	for (size_t i = 1; !d->is_pool && i < t->n; i++)
		if (t->all[i].is_marked && t->all[i].pid != d->command)
			kill(t->all[i].pid, signo);
}

/* A process counts as ended only if an earlier call has found that it has
 * exited. The first such call returns DESCENDANTS_UNKNOWN, because the scan may
 * have missed the children of the process. */
static enum descendants_state process_state(struct descendants *d, pid_t pid)
{
	if (pid_set_has(&d->ended, pid))
		return DESCENDANTS_ENDED;
	if (proc_is_running(pid))
		return DESCENDANTS_RUN;
	pid_set_add(&d->ended, pid);
	return DESCENDANTS_UNKNOWN;
}

enum descendants_state descendants_check(struct descendants *d,
					 struct proc_tree *t)
{
	enum descendants_state all = process_state(d, d->command);

	descendants_mark(d, t);
	for (size_t i = 1; all != DESCENDANTS_RUN && i < t->n; i++) {
		const struct proc_entry *e = &t->all[i];
		enum descendants_state one = e->is_marked
						     ? process_state(d, e->pid)
						     : DESCENDANTS_ENDED;

		if (one != DESCENDANTS_ENDED)
			all = one;
	}
	return all == DESCENDANTS_ENDED && t->has_gaps ? DESCENDANTS_UNKNOWN
						       : all;
}
