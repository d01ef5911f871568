/* SPDX-License-Identifier: MIT */
/* A worker's session: one open ctl of a queue takes keys and settles them, with
 * the records that ringfs-ctl(5) lists. Its last close gives back what it has,
 * like that of a lock in recover/. Thread: the loop. */
#ifndef FS_CTL_SESSION_H
#define FS_CTL_SESSION_H

#include "fs/ctl/stream.h"

extern const struct stream_form session_form;

/* Look after the sessions that have failing keys (brake.h). Returns when the next
 * call is due at the latest. */
uint64_t sessions_tick(uint64_t now_ms);

#endif
