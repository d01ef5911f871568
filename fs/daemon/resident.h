/* SPDX-License-Identifier: MIT */
/* The daemon on a machine that runs out of memory. */
#ifndef FS_DAEMON_RESIDENT_H
#define FS_DAEMON_RESIDENT_H

/* Keep the program's code in memory, and be the OOM killer's last choice, as far
 * as the user may. A machine that thrashes would else drop those pages again and
 * again, and the lease would run out while the daemon waits for them. */
void resident_begin(void);

#endif
