/* SPDX-License-Identifier: MIT */
/* The path at which an upgrade looks for the installed program. Thread: loop. */
#ifndef FS_DAEMON_UPGRADE_PROGRAM_H
#define FS_DAEMON_UPGRADE_PROGRAM_H

#include <stdbool.h>

/* Return whether path names an open file, and not a place where files are installed. */
bool program_is_descriptor(const char *path);

/* Record how this process was started. Call this before it changes its directory. */
void program_init(void);

/* Return the absolute path by which this process was started, with its symbolic links.
 * If that is gone, return the path to which it resolved at the start, unless one of its
 * links now has another target: then the user wants another program. Thread: any. */
const char *program_path(void);

/* Run the program at path, an earlier result of program_path(). Returns only on failure. */
void program_exec(const char *path, char *const args[]);

/* Run this same program again, and let it inherit the path. Returns only on failure. */
void program_exec_self(char *const args[]);

#endif
