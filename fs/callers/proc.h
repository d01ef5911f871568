/* SPDX-License-Identifier: MIT */
/* The daemon reads /proc/PID of other processes only through these functions.
 *
 * What each access may wait for:
 *
 *   stat, syscall, exe,  The process's exec_update_lock. execve(2) holds it while it
 *   fd/N, fdinfo/N,      closes files, and so while it waits for our reply to a
 *   environ, kcmp(2)     flush. Which of these take it depends on the kernel.
 *   cmdline, environ,    Its mmap_lock and its page faults, and so any filesystem.
 *   maps
 *   fd/, fdinfo/N        The last close of any file, if the process closes it
 *                        while the kernel holds a reference for us.
 *   comm, statm, status, Only spinlocks.
 *   gid_map
 *
 * Only the last group may be read outside an inspection (callers/inspector.h). That is
 * asserted, so a file that is not listed here counts as one that blocks.
 * Thread: any. */
#ifndef FS_CALLERS_PROC_H
#define FS_CALLERS_PROC_H

#include <stdint.h>
#include <sys/types.h>

#include "gossip/base/proc_stat.h"

/* Open the file or directory /proc/TID/NAME. Returns -1 on failure. */
int proc_open(pid_t tid, const char *name);

/* Read the start of the file, or the target of the symbolic link, /proc/TID/NAME into
 * text, and append a NUL. Returns the length. On failure, returns -1 and leaves text
 * empty. */
ssize_t proc_read(pid_t tid, const char *name, char *text, size_t size);
ssize_t proc_readlink(pid_t tid, const char *name, char *text, size_t size);

#define PROC_NAME_SIZE 16

/* Get the command name of the thread tid. Returns false if it is not known. */
bool proc_name(pid_t tid, char name[PROC_NAME_SIZE]);
/* Like proc_name(), but faster for the same tid as in the last call, because the file
 * stays open. Thread: the loop. */
bool proc_name_again(pid_t tid, char name[PROC_NAME_SIZE]);

/* Return true if tid is a user-space thread, and false if it is a kernel thread or
 * cannot be inspected. */
bool proc_is_user_thread(pid_t tid);

/* Return the state of the thread tid as ps(1) shows it; 'X' if there is no such thread,
 * and '?' if the state is not known. */
char proc_state(pid_t tid);

/* Return 1 if a pending signal will kill the thread tid, 0 if none will, or -ESRCH if
 * /proc does not show the thread. The result is 2 if the signal was sent to the whole
 * process: exit(3) also kills the other threads. */
int proc_has_fatal_signal(pid_t tid);

/* Read the start of /proc/TID/syscall into text, for a thread that waits for our reply.
 * Returns the number of its system call, -EACCES if the file is unreadable, or
 * -ETIMEDOUT if the thread is still running after wait_ms. */
long proc_system_call(pid_t tid, unsigned wait_ms, char *text, size_t size);

/* Return an argument from the text of a successful proc_system_call(), or 0 if it is
 * missing. The first one has position 1. */
uint64_t proc_argument(const char *text, unsigned position);

/* Return true if /proc shows that the thread tid is blocked in renameat(2), and
 * that its newdirfd is a directory with the base name dir. */
bool proc_renames_into(pid_t tid, const char *dir);

/* Return true if /proc shows that the thread tid is blocked in renameat2(2) with
 * RENAME_NOREPLACE. */
bool proc_renames_no_replace(pid_t tid);

/* Return a field of /proc/TID/stat, or 0 if it is not known. */
uint64_t proc_stat(pid_t tid, enum proc_field field);

/* Return whether text begins with the inode number ino, as /proc shows it. */
bool proc_is_inode(const char *text, uint64_t ino);

/* Return whether two threads have the same table of descriptors. */
bool proc_shares_files(pid_t a, pid_t b);

/* proc_process_of() returns the process id of the thread tid. proc_newest_pid() returns
 * the pid that the kernel allocated last. Both return 0 if that is not known, and never
 * block. */
pid_t proc_process_of(pid_t tid);
pid_t proc_newest_pid(void);

/* Return the parent process of the thread tid, 0 if it has none in our pid namespace, or
 * -1 if /proc does not show the thread. Never blocks. */
pid_t proc_parent_of(pid_t tid);

#endif
