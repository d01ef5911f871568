/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/proc_tree.h"

#include <dirent.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define TAG_BASE (UINT32_C(1) << 30) /* too high to be taken for a real limit */

uint32_t proc_tag_for(uint32_t n)
{
	return TAG_BASE + n % TAG_BASE;
}

void proc_set_tag(uint32_t tag)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_LOCKS, &limit) < 0)
		return;
	limit.rlim_cur = tag;
	setrlimit(RLIMIT_LOCKS, &limit);
}

static uint32_t tag_of(pid_t pid)
{
	struct rlimit limit;

	if (prlimit(pid, RLIMIT_LOCKS, NULL, &limit) < 0)
		return 0;
	return (uint32_t)limit.rlim_cur;
}

static bool is_self_or_child(const struct proc_tree *t, size_t i)
{
	return i == 0 || t->all[i].parent == 0;
}

/* A `children` file in /proc skips a child only if an already listed child is
 * reaped during the read. So the list is complete if every listed process still
 * exists. */
static void add_process(struct proc_tree *t, pid_t pid, size_t parent)
{
	struct proc_entry e = {.pid = pid, .parent = parent};

	if (is_self_or_child(t, parent)) {
		e.session = getsid(pid);
		e.tag = tag_of(pid);
	}
	e.group = getpgid(pid);
	t->has_gaps |= e.group < 0 && is_self_or_child(t, parent);
	t->all = xgrown(t->all, t->n, &t->cap, sizeof(*t->all));
	t->all[t->n++] = e;
}

static void add_thread_children(struct proc_tree *t, size_t parent, int tasks,
				const char *thread)
{
	char *path = xasprintf("%s/children", thread);
	struct text pids = {0};
	long pid;

	if (cli_read_file(tasks, path, &pids) < 0)
		t->has_gaps |= is_self_or_child(t, parent);
	for (char *at = pids.base; (pid = strtol(at, &at, 10)) > 0;)
		add_process(t, (pid_t)pid, parent);
	text_finish(&pids);
	free(path);
}

static void add_children(struct proc_tree *t, size_t parent)
{
	char *path = xasprintf("/proc/%d/task", (int)t->all[parent].pid);
	DIR *tasks = opendir(path);
	const struct dirent *e;

	free(path);
	if (tasks == NULL) {
		t->has_gaps |= is_self_or_child(t, parent);
		return;
	}
	while ((e = readdir(tasks)) != NULL)
		if (e->d_name[0] != '.')
			add_thread_children(t, parent, dirfd(tasks), e->d_name);
	closedir(tasks);
}

bool proc_tree_is_available(void)
{
	return access("/proc/thread-self/children", F_OK) == 0;
}

void proc_tree_read_children(struct proc_tree *t)
{
	t->n = 0;
	t->has_gaps = false;
	add_process(t, getpid(), 0);
	add_children(t, 0);
}

void proc_tree_read(struct proc_tree *t)
{
	proc_tree_read_children(t);
	for (size_t i = 1; i < t->n; i++)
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

static bool contains_pid(const struct proc_tree *t, pid_t pid)
{
	for (size_t i = 0; t != NULL && i < t->n; i++)
		if (t->all[i].pid == pid)
			return true;
	return false;
}

/* Returns whether any process got the signal. */
static bool kill_descendants_once(struct proc_tree *t,
				  const struct proc_tree *spared)
{
	bool found = false;

	while (waitpid(-1, NULL, WNOHANG) > 0)
		continue;
	proc_tree_read(t);
	for (size_t i = 1; i < t->n; i++) {
		struct proc_entry *e = &t->all[i];

		e->is_marked = t->all[e->parent].is_marked ||
			       contains_pid(spared, e->pid);
		if (!e->is_marked && kill(e->pid, SIGKILL) == 0)
			found = true;
	}
	return found;
}

void proc_tree_kill(const struct proc_tree *spared, unsigned limit_ms)
{
	uint64_t end_ms = boot_ms() + limit_ms;
	struct proc_tree t = {0};

	while (kill_descendants_once(&t, spared) && boot_ms() < end_ms)
		poll(NULL, 0, 2);
	proc_tree_finish(&t);
}
