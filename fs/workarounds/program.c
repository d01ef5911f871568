/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/program.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/callers/proc.h"
#include "fs/workarounds/tar.h"

/* The buffer size, in bytes, for the command line or environment of a process. */
#define STRINGS_SIZE 32768

static const struct known_program {
	const char *name;
	enum program program;
	const char *binary; /* a substring of the executable's name */
} known[] = {
	{"cp", PROGRAM_CP, "cp"},
	{"cpio", PROGRAM_ARCHIVER, "cpio"},
	{"install", PROGRAM_INSTALL, "install"},
	{"tar", PROGRAM_ARCHIVER, "tar"}, /* unless tar_may_delete() */
	{"unzip", PROGRAM_ARCHIVER, "unzip"},
	{"mv", PROGRAM_MV, "mv"},
	{"vi", PROGRAM_VIM, "vi"},
	{"vim", PROGRAM_VIM, "vim"},
	{"vim.basic", PROGRAM_VIM, "vim"},
	{"vim.tiny", PROGRAM_VIM, "vim"},
	{"vimdiff", PROGRAM_VIM, "vim"},
	{"gvim", PROGRAM_VIM, "vim"},
	{"nvim", PROGRAM_VIM, "vim"},
	{"view", PROGRAM_VIM, "vim"},
	{"ex", PROGRAM_VIM, "vim"},
	{"editor", PROGRAM_VIM, "vim"},
	{0},
};

/* The caller whose request is being handled, or NULL. */
static const struct identity *current;

/* Like proc_read(), but a failure reads as an empty file. */
static size_t read_proc_or_empty(pid_t tid, const char *file, char *text,
				 size_t size)
{
	ssize_t n = proc_read(tid, file, text, size);

	return n > 0 ? (size_t)n : 0;
}

/* Return whether tid has the command name of k, but runs another executable, as a
 * script called "install" does. If /proc/TID/exe is not readable, use the first word of
 * the command line, where the kernel puts a script's interpreter. */
static bool runs_other_binary(pid_t tid, const struct known_program *k)
{
	char path[PATH_MAX];
	bool has_executable =
		proc_readlink(tid, "exe", path, sizeof(path)) >= 0;

	if (!has_executable &&
	    read_proc_or_empty(tid, "cmdline", path, sizeof(path)) == 0)
		return false;
	const char *name = basename(path);

	/* The command line may name an alias, such as "view" for vim. */
	if (!has_executable && strcmp(name, k->name) == 0)
		return false;
	return strstr(name, k->binary) == NULL &&
	       strstr(name, "busybox") == NULL &&
	       strstr(name, "coreutils") == NULL;
}

/* Return whether the tar process tid may remove files other than to replace them.
 * TAR_OPTIONS is ignored if the environment is not readable: only root may read that of
 * another user's process. */
static bool tar_may_delete(pid_t tid)
{
	char strings[STRINGS_SIZE];
	size_t len =
		read_proc_or_empty(tid, "cmdline", strings, sizeof(strings));
	unsigned modes = tar_modes_of_arguments(strings, len);

	if (len == sizeof(strings) - 1) /* truncated: options may be missing */
		return true;
	len = read_proc_or_empty(tid, "environ", strings, sizeof(strings));
	return (modes | tar_modes_of_environment(strings, len)) != TAR_EXTRACTS;
}

static enum program identify(pid_t tid)
{
	char name[PROC_NAME_SIZE];

	if (!proc_name(tid, name) ||
	    (strcmp(name, "tar") == 0 && tar_may_delete(tid)))
		return PROGRAM_OTHER;
	for (const struct known_program *k = known; k->name != NULL; k++)
		if (strcmp(name, k->name) == 0 && !runs_other_binary(tid, k))
			return k->program;
	return PROGRAM_OTHER;
}

bool program_has_known_name(pid_t tid)
{
	const struct known_program *k = known;
	char name[PROC_NAME_SIZE];

	proc_name_again(tid, name);
	while (k->name != NULL && strcmp(name, k->name) != 0)
		k++;
	return k->name != NULL;
}

bool program_creates_link_placeholder(pid_t tid, mode_t mode, int flags)
{
	char name[PROC_NAME_SIZE];

	/* For a regular file, tar adds O_NONBLOCK. */
	return (mode & 0777) == 0 &&
	       (flags & (O_EXCL | O_NONBLOCK)) == O_EXCL &&
	       proc_name(tid, name) && strcmp(name, "tar") == 0;
}

void program_inspect(struct identity *who)
{
	who->program = identify(who->tid);
	who->start_time = proc_stat(who->tid, PROC_START_TIME);
}

void program_set_current(const struct identity *who)
{
	current = who;
}

bool program_is_current(pid_t tid)
{
	return current != NULL && current->tid == tid;
}

enum program program_of(pid_t tid)
{
	return program_is_current(tid) ? current->program : PROGRAM_OTHER;
}

uint64_t program_start_time(pid_t tid)
{
	return program_is_current(tid) ? current->start_time : 0;
}
