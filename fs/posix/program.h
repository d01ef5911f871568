/* SPDX-License-Identifier: MIT */
/* Identifies the program behind a request, from /proc. A caller outside the
 * daemon's pid namespace, or one that hidepid hides, cannot be identified. */
#ifndef FS_POSIX_PROGRAM_H
#define FS_POSIX_PROGRAM_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#define PROGRAM_NAME_SIZE 16

/* The programs that overwrite a file by removing it and creating it again. */
enum program {
	PROGRAM_OTHER, /* or not identified */
	PROGRAM_ARCHIVER,
	PROGRAM_CP,
	PROGRAM_INSTALL,
	PROGRAM_MV,
	PROGRAM_VIM,
};

/* Get the command name of the thread tid. Returns false if it is not known. */
bool program_name(pid_t tid, char name[PROGRAM_NAME_SIZE]);

enum program program_of(pid_t tid);

/* Return whether a create with this mode and these flags is the empty file that tar
 * later replaces with a symbolic link. It must not become a job. */
bool program_reserves_link(pid_t tid, mode_t mode, int flags);

/* Return the start time of the thread tid in clock ticks, or 0. It distinguishes
 * threads with the same id. The thread must be waiting for our reply: for one that
 * is in execve(2), this call could block (fuse 1). */
uint64_t program_start_time(pid_t tid);

/* Return whether the thread tid, which waits for our reply, is in a system call that
 * sets a file's mode, owner, times or attributes. Seeing that needs the right to
 * trace the thread; without it, the result is if_hidden. */
bool program_may_set_attributes(pid_t tid, bool if_hidden);

#endif
