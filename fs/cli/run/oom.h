/* SPDX-License-Identifier: MIT */
/* Commands and the kernel's OOM killer. */
#ifndef FS_CLI_RUN_OOM_H
#define FS_CLI_RUN_OOM_H

#include <stdint.h>

/* Make the OOM killer prefer this process, which is about to execute a command,
 * to the worker and the daemon. Safe in a child of vfork(2). */
void oom_raise_score(void);

/* Return the number of OOM kills on this machine, cached for up to a second. */
uint64_t oom_count(void);

/* Return whether the OOM killer ended a command. status is from waitpid(2), and
 * n_before is oom_count() at the command's start. The kernel provides only a
 * count, so an unrelated SIGKILL can be mistaken for an OOM kill. */
bool oom_has_killed(int status, uint64_t n_before);

#endif
