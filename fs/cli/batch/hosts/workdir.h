/* SPDX-License-Identifier: MIT */
/* A work directory is the private directory of one batch, or of `up`, on a
 * host. Its name is ringfs-UID-HOSTNAME-up, or ringfs-UID-HOSTNAME-ID for the
 * batch with that ID. It contains:
 *
 *   ringfs     the program, if it was sent
 *   job        the command line, variables and base files (job.h)
 *   limits     options such as -j, which a running worker rereads (job.h)
 *   unable     the exit status of a worker that could not start the program
 *   made       the paths of base files and their new directories, each ended by a NUL
 *
 * It also has the files of state.h and instance.h. The locks are fcntl(2) locks,
 * which identify their holder. Functions that return int return 0 or a negative
 * errno, unless noted. */
#ifndef FS_CLI_BATCH_HOSTS_WORKDIR_H
#define FS_CLI_BATCH_HOSTS_WORKDIR_H

#include <glob.h>
#include <sys/types.h>

#include "fs/cli/batch/hosts/message.h"

/* Return "dir/name" in one of four static buffers, which are reused in turn. */
const char *workdir_path(const char *dir, const char *name);

/* Return $XDG_STATE_HOME/name, or NULL if the user has no home to write to. free()
 * releases it. */
char *workdir_in_home(const char *name);

/* Call glob(3) for prefix, which is taken literally, followed by pattern. */
int workdir_glob(const char *prefix, const char *pattern, int flags,
		 glob_t *out);
bool workdir_has(const char *dir, const char *name);
/* Make a directory and its parents, with mode 0700. */
void workdir_make_dirs(const char *path);
/* Return whether the file has these contents. */
bool workdir_file_equals(const char *path, const void *bytes, size_t n);
/* Replace a file atomically, unless it already has these contents. */
int workdir_write(const char *dir, const char *name, const void *bytes,
		  size_t n);

/* Store a short string as a symbolic link. That needs no data block, so it works
 * on a full disk. workdir_get() gives an empty string if there is no such link. */
#define WORKDIR_VALUE_SIZE 60
int workdir_set(const char *dir, const char *name, const char *value);
void workdir_get(const char *dir, const char *name,
		 char value[WORKDIR_VALUE_SIZE]);

/* Add the paths of this user's other batch directories next to workdir. */
void workdir_list_others(const char *workdir, struct strings *out);

/* Take a shared flock(2) on the work directory, and return the descriptor or -1. A
 * process that removes an unused work directory of `up` holds an exclusive lock. In that
 * case, wait and recreate the work directory, including this program if it was stored
 * there. */
int workdir_enter(const char *dir);

/* Lock a file with fcntl(2)'s command and type. Returns its descriptor, or -1. */
int workdir_lock(const char *dir, const char *name, int command, short type);
/* Return the pid of another process that has a lock on the file, or 0. This
 * opens and closes the file, which releases this process's own lock on it. */
pid_t workdir_lock_holder(const char *dir, const char *name);
/* Like workdir_lock_holder(), for an open file. This process keeps its lock. */
pid_t workdir_fd_lock_holder(int fd);

/* Remove a tree, but nothing that is mounted in it. */
int workdir_remove(const char *path);

/* ---- Processes ---- */

/* Return the path of this program, as it was at the first call. */
const char *workdir_program(void);

/* In a child: unblock all signals, and give them their default actions. */
void workdir_reset_signals(void);

/* Read the pipe `errors` into stderr_text, close the pipe, and reap the child.
 * Returns its exit status, or 71 if pid is negative because fork(2) failed. */
int workdir_wait_child(pid_t pid, int errors, struct text *stderr_text);

/* Run this program with argv, and wait for it. Returns its exit status; its
 * standard error is added to stderr_text, unless that is NULL. */
int workdir_run(const char *const *argv, struct text *stderr_text);

/* Remove a queue with all its keys from the ring at mount_dir. Errors are ignored. */
void workdir_remove_queue(const char *mount_dir, const char *queue);

/* Return the last non-empty line of stderr_text, without the prefix "ringfs:
 * SUBCOMMAND: ". The result points into stderr_text, which is modified. */
const char *workdir_last_line(struct text *stderr_text);

/* Send signo to a child, and reap it. After 10 seconds it is killed. */
void workdir_end_child(pid_t pid, int signo);

#endif
