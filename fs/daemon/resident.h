/* SPDX-License-Identifier: MIT */
/* Protects the daemon when the machine runs out of memory. */
#ifndef FS_DAEMON_RESIDENT_H
#define FS_DAEMON_RESIDENT_H

/* Lock the program's code in memory and lower its OOM score, as far as
 * permitted. Otherwise a thrashing machine would keep evicting the code, and
 * the lease would expire during page faults. */
void resident_begin(void);

#endif
