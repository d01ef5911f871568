/* SPDX-License-Identifier: MIT */
/* Identifies the program behind a request, from /proc. A caller outside the
 * daemon's pid namespace, or one that hidepid hides, cannot be identified.
 *
 * Only the command name can be read on the loop. For the rest, the caller is inspected
 * before its request is handled (identify.h). Thread: the loop, unless stated otherwise. */
#ifndef FS_WORKAROUNDS_PROGRAM_H
#define FS_WORKAROUNDS_PROGRAM_H

#include <stdint.h>
#include <sys/types.h>

/* The programs that overwrite a file by removing it and creating it again. */
enum program {
	PROGRAM_OTHER, /* any other program, or an unidentified one */
	PROGRAM_ARCHIVER,
	PROGRAM_CP,
	PROGRAM_INSTALL,
	PROGRAM_MV,
	PROGRAM_VIM,
};

/* Return whether the command name of tid is that of a recognized program. If not, an
 * inspection could only find PROGRAM_OTHER. */
bool program_has_known_name(pid_t tid);

/* Return whether a create with this mode and these flags is the empty file that tar
 * later replaces with a symbolic link. It must not become a job. */
bool program_creates_link_placeholder(pid_t tid, mode_t mode, int flags);

/* The result of an inspection of a thread that waits for our reply. */
struct identity {
	pid_t tid;
	enum program program;
	uint64_t start_time;
};

/* Identify the thread who->tid from /proc. Thread: a helper (callers/inspector.h). */
void program_inspect(struct identity *who);

/* Set the identity of the caller whose request is being handled, or clear it with NULL.
 * who is borrowed until the next call. The functions below treat every other thread as
 * unidentified. */
void program_set_current(const struct identity *who);
bool program_is_current(pid_t tid);

enum program program_of(pid_t tid);

/* Return the start time of the thread tid in clock ticks, or 0. It distinguishes
 * threads with the same id. */
uint64_t program_start_time(pid_t tid);

#endif
