/* SPDX-License-Identifier: MIT */
/* Commands and the kernel's OOM killer. */
#ifndef FS_CLI_RUN_OOM_H
#define FS_CLI_RUN_OOM_H

#include <stdbool.h>
#include <stdint.h>

/* Make the calling process, which is about to become a command, the killer's
 * choice before its worker and the daemon. Safe in a child of vfork(2). */
void oom_volunteer(void);

/* Count the killer's victims on this machine, as of at most a second ago. */
uint64_t oom_count(void);

/* Did a command die for lack of memory? status is that of waitpid(2), and
 * n_before is oom_count() at its start. The kernel tells only that it has killed
 * somebody, so another SIGKILL in that time is mistaken for it. */
bool oom_has_killed(int status, uint64_t n_before);

#endif
