/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/proc_tree.h"

#include <dirent.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

static void add(struct proc_tree *t, pid_t pid, size_t parent)
{
	t->all = xgrown(t->all, t->n, &t->cap, sizeof(*t->all));
	t->all[t->n++] = (struct proc_entry){
		.pid = pid, .group = getpgid(pid), .parent = parent};
}

static void add_children_of(struct proc_tree *t, size_t parent, int tasks,
			    const char *thread)
{
	char *path = xasprintf("%s/children", thread);
	struct text pids = {0};
	long pid;

	cli_read_file(tasks, path, &pids);
	for (char *at = pids.base; (pid = strtol(at, &at, 10)) > 0;)
		add(t, (pid_t)pid, parent);
	text_finish(&pids);
	free(path);
}

static void add_children(struct proc_tree *t, size_t parent)
{
	char *path = xasprintf("/proc/%d/task", (int)t->all[parent].pid);
	DIR *tasks = opendir(path);
	const struct dirent *e;

	free(path);
	if (tasks == NULL)
		return;
	while ((e = readdir(tasks)) != NULL)
		if (e->d_name[0] != '.')
			add_children_of(t, parent, dirfd(tasks), e->d_name);
	closedir(tasks);
}

void proc_tree_read(struct proc_tree *t)
{
	t->n = 0;
	add(t, getpid(), 0);
	for (size_t i = 0; i < t->n; i++)
		add_children(t, i);
}

void proc_tree_finish(struct proc_tree *t)
{
	free(t->all);
	*t = (struct proc_tree){0};
}

static bool read_status(pid_t pid, struct text *out)
{
	char *path = xasprintf("/proc/%d/status", (int)pid);
	int rc = cli_read_file(-1, path, out);

	free(path);
	return rc == 0;
}

bool proc_is_running(pid_t pid)
{
	struct text status = {0};
	bool is = read_status(pid, &status);

	/* A process whose first thread has ended looks like a zombie, too. */
	if (is)
		is = strstr(status.base, "\nState:\tZ") == NULL ||
		     strstr(status.base, "\nThreads:\t1\n") == NULL;
	else /* hidepid hides a process that has changed its user */
		is = getpgid(pid) >= 0;
	text_finish(&status);
	return is;
}

bool proc_is_stopped(pid_t pid)
{
	struct text status = {0};
	bool is = read_status(pid, &status) &&
		  strstr(status.base, "\nState:\tT") != NULL;

	text_finish(&status);
	return is;
}

static bool contains(const struct proc_tree *t, pid_t pid)
{
	for (size_t i = 0; t != NULL && i < t->n; i++)
		if (t->all[i].pid == pid)
			return true;
	return false;
}

/* Returns whether any process got the signal. */
static bool kill_once(struct proc_tree *t, const struct proc_tree *spared)
{
	bool found = false;

	while (waitpid(-1, NULL, WNOHANG) > 0)
		continue;
	proc_tree_read(t);
	for (size_t i = 1; i < t->n; i++) {
		struct proc_entry *e = &t->all[i];

		e->is_marked =
			t->all[e->parent].is_marked || contains(spared, e->pid);
		if (!e->is_marked && kill(e->pid, SIGKILL) == 0)
			found = true;
	}
	return found;
}

void proc_tree_kill(const struct proc_tree *spared, unsigned limit_ms)
{
	uint64_t end_ms = boot_ms() + limit_ms;
	struct proc_tree t = {0};

	while (kill_once(&t, spared) && boot_ms() < end_ms)
		poll(NULL, 0, 2);
	proc_tree_finish(&t);
}
