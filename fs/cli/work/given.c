/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "gossip/base/util.h"
#include "ring/ring.h"

extern char **environ;

/* The variables of a job: RINGFS_<NAME>=value. */
static const struct variable {
	const char *name;
	const char *fact; /* attribute of the key; or NULL */
} variables[] = {
	{"KEY", NULL},	  {"ITEM", NULL},	{"MOUNT", NULL},
	{"QUEUE", NULL},  {"NODE", NULL},	{"TOKEN", "token"},
	{"FROM", "from"}, {"REASON", "reason"}, {"ATTEMPTS", "attempts"},
	{"SLOT", NULL},
};

#define N_VARIABLES (sizeof(variables) / sizeof(variables[0]))

static const struct pool_slots *slots_of(const struct work *w)
{
	return w->pool != NULL && w->pool->slots.n > 0 ? &w->pool->slots : NULL;
}

static bool is_variable(const char *entry)
{
	static const char prefix[] = "RINGFS_";
	size_t skip = sizeof(prefix) - 1;

	if (strncmp(entry, prefix, skip) != 0)
		return false;
	for (size_t i = 0; i < N_VARIABLES; i++) {
		size_t n = strlen(variables[i].name);
		if (strncmp(entry + skip, variables[i].name, n) == 0 &&
		    entry[skip + n] == '=')
			return true;
	}
	return false;
}

/* Return this node's name; "" if it cannot be read. */
static const char *node_of(struct work *w)
{
	if (w->node == NULL) {
		char *path = xasprintf("%s/peers/self", w->dir);

		w->node = xcalloc(1, RING_NAME_MAX + 1);
		if (readlink(path, w->node, RING_NAME_MAX) < 0)
			w->node[0] = '\0';
		free(path);
	}
	return w->node;
}

static char *make_variable(struct work *w, const struct job *job,
			   const struct variable *v, const char *facts)
{
	int len = -1; /* the whole string */
	const char *value = w->dir;

	if (strcmp(v->name, "SLOT") == 0)
		return xasprintf("RINGFS_SLOT=%u", job->slot);
	if (v->fact != NULL)
		value = cli_fact_in(facts, v->fact, &len);
	else if (strcmp(v->name, "KEY") == 0)
		value = job->key;
	else if (strcmp(v->name, "ITEM") == 0)
		value = job_item(job);
	else if (strcmp(v->name, "QUEUE") == 0)
		value = w->queue != NULL ? w->queue : "";
	else if (strcmp(v->name, "NODE") == 0)
		value = node_of(w);
	return xasprintf("RINGFS_%s=%.*s", v->name, len, value);
}

char **given_environment(struct work *w, const struct job *job,
			 const char *facts)
{
	/* First the variables of the job, which given_free() releases; then
	 * ours. */
	size_t n = 0, at = N_VARIABLES + 1;
	const struct pool_slots *slots = slots_of(w);

	while (environ[n] != NULL)
		n++;
	char **all = xcalloc(N_VARIABLES + n + 2, sizeof(*all));
	for (size_t i = 0; i < N_VARIABLES; i++)
		all[i] = make_variable(w, job, &variables[i], facts);
	if (slots == NULL)
		at--;
	else
		all[N_VARIABLES] = xasprintf("%s=%s", slots->name,
					     slots->values[job->slot - 1]);
	for (size_t i = 0; i < n; i++)
		if (!is_variable(environ[i]) &&
		    (slots == NULL || strncmp(environ[i], all[N_VARIABLES],
					      strlen(slots->name) + 1) != 0))
			all[at++] = environ[i];
	return all;
}

void given_free(const struct work *w, char **all)
{
	for (size_t i = 0; i < N_VARIABLES + (slots_of(w) != NULL); i++)
		free(all[i]);
	free(all);
}

int given_note(struct span note)
{
	int fd = memfd_create("note", MFD_CLOEXEC);

	if (fd < 0)
		return -errno;
	if (note.len == 0 ||
	    pwrite(fd, note.at, note.len, 0) == (ssize_t)note.len)
		return fd;
	close(fd);
	return -ENOMEM;
}

char **given_argv(const struct work *w, const struct job *job)
{
	const char *item = job_item(job);

	if (w->pool != NULL && w->pool->make_command != NULL) {
		char number[16];

		snprintf(number, sizeof(number), "%u", job->slot);
		return w->pool->make_command(
			w->pool, item,
			slots_of(w) != NULL ? slots_of(w)->values[job->slot - 1]
					    : number);
	}
	if (w->pool != NULL && w->pool->make_argv != NULL)
		return w->pool->make_argv(w->pool, item);
	char **argv = xcalloc(w->argc + 2, sizeof(*argv));

	for (size_t i = 0; i < w->argc; i++)
		argv[i] = xstrdup(w->argv[i]);
	/* At the top level, no key looks like an option. In a queue, an item is
	 * passed as xargs(1) does it. */
	if (!w->is_bare)
		argv[w->argc] = xasprintf(
			"%s%s", item[0] == '-' && w->queue == NULL ? "./" : "",
			item);
	return argv;
}

void given_free_argv(char **argv)
{
	for (size_t i = 0; argv[i] != NULL; i++)
		free(argv[i]);
	free(argv);
}
