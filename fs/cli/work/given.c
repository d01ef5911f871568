/* SPDX-License-Identifier: MIT */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/run/relay.h"
#include "gossip/base/util.h"
#include "ring/ring.h"

extern char **environ;

/* The variables of a job: RINGFS_<NAME>=value. */
static const struct variable {
	const char *name;
	const char *fact; /* attribute of the key; or NULL */
} variables[] = {
	{"KEY", NULL},
	{"MOUNT", NULL},
	{"NODE", NULL},
	{"TOKEN", "token"},
	{"FROM", "from"},
	{"REASON", "reason"},
	{"ATTEMPTS", "attempts"},
};

#define N_VARIABLES (sizeof(variables) / sizeof(variables[0]))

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

	if (v->fact != NULL)
		value = cli_fact_in(facts, v->fact, &len);
	else if (strcmp(v->name, "KEY") == 0)
		value = job->key;
	else if (strcmp(v->name, "NODE") == 0)
		value = node_of(w);
	return xasprintf("RINGFS_%s=%.*s", v->name, len, value);
}

char **given_environment(struct work *w, const struct job *job,
			 const char *facts)
{
	/* First the variables of the job, which given_free() releases; then
	 * ours. */
	size_t n = 0, at = N_VARIABLES;

	while (environ[n] != NULL)
		n++;
	char **all = xcalloc(N_VARIABLES + n + 1, sizeof(*all));
	for (size_t i = 0; i < N_VARIABLES; i++)
		all[i] = make_variable(w, job, &variables[i], facts);
	for (size_t i = 0; i < n; i++)
		if (!is_variable(environ[i]))
			all[at++] = environ[i];
	return all;
}

void given_free(char **all)
{
	if (all == NULL)
		return;
	for (size_t i = 0; i < N_VARIABLES; i++)
		free(all[i]);
	free(all);
}

int given_note(const struct job *job)
{
	char *note = xmalloc(RING_NOTE_MAX);
	ssize_t n = pread(job->lock, note, RING_NOTE_MAX, 0);
	int fd = n < 0 ? -errno : memfd_create("note", MFD_CLOEXEC);

	if (n >= 0 && fd < 0)
		fd = -errno;
	if (fd >= 0 && pwrite(fd, note, (size_t)n, 0) != n) {
		close(fd);
		fd = -ENOMEM;
	}
	free(note);
	return fd;
}

char *given_argument(const char *key)
{
	/* A key has no slash in its name, so ./K names the same key. */
	return xasprintf("%s%s", key[0] == '-' ? "./" : "", key);
}

/* ---- The command's stderr ---- */

/* Remember the last line that is not empty. */
static void keep_line(struct job *job, const char *bytes, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		size_t len = strlen(job->line);
		if (bytes[i] == '\n' && len > 0) {
			memcpy(job->error, job->line, len + 1);
			job->line[0] = '\0';
		} else if (bytes[i] != '\n' && bytes[i] != '\0' &&
			   len + 1 < sizeof(job->line)) {
			job->line[len] = bytes[i];
			job->line[len + 1] = '\0';
		}
	}
}

/* Returns the number of bytes; 0: there are none now. */
static size_t hear_piece(struct work *w, struct job *job)
{
	char piece[16384];
	ssize_t n = job->err < 0 ? -1 : read(job->err, piece, sizeof(piece));

	if (n > 0) {
		relay_put(piece, (size_t)n);
		keep_line(job, piece, (size_t)n);
		w->mid_line = piece[n - 1] != '\n';
		return (size_t)n;
	}
	if (n == 0) {
		close(job->err);
		job->err = -1;
	}
	return 0;
}

void job_hear(struct work *w, struct job *job)
{
	hear_piece(w, job);
}

/* What the command has left behind may write for ever. */
void job_hear_all(struct work *w, struct job *job)
{
	int there = 0;
	size_t n = 1;

	if (job->err >= 0)
		ioctl(job->err, FIONREAD, &there);
	for (size_t sum = 0; sum <= (size_t)there && n > 0; sum += n)
		n = hear_piece(w, job);
}
