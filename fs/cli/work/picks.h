/* SPDX-License-Identifier: MIT */
/* Chooses keys by name, for `once` and `work --only`. The session (session.h) takes
 * them, with a `take` record for each. All functions need l->list.
 *
 *   l->list() -> `take` -> JOB_TAKES -- `key` -----> picks_on_taken()
 *                                    `- `missed` --> picks_on_missed()
 *
 * Only l->list() is authoritative; inotify events are just wake-ups. Its keys are
 * taken as slots become free. When they are used up, it is called again if an event
 * or POOL_WISH_LOOK has arrived in the meantime. */
#ifndef FS_CLI_WORK_PICKS_H
#define FS_CLI_WORK_PICKS_H

#include "fs/cli/work/work_impl.h"

/* Begin and end with one daemon. picks_open() returns 0 or a negative errno. */
int picks_open(const struct loop *l);
void picks_close(void);

/* Return a descriptor, or -1. Call picks_hear() when it is readable. */
int picks_fd(void);
void picks_hear(struct loop *l);
/* List again, even without an event. */
void picks_look(const struct loop *l);

/* Append a `take` record for as many keys as the core has room for. Returns when to
 * call this again. */
uint64_t picks_advance(struct loop *l, struct text *records);

/* The session has got the key. Returns the job that waits for it, or NULL. */
struct job *picks_on_taken(const struct loop *l, const char *key);
/* The take of key has failed with the negative errno rc. */
void picks_on_missed(struct loop *l, const char *key, int rc);
/* Stop waiting for all takes, because their records may have been dropped. */
void picks_abandon(struct loop *l);

/* Append the record that takes key. With a token of 0, that may be a key that is
 * reserved for a command from before a restart. This does not need l->list. */
void picks_add_take(const struct loop *l, const char *key, uint64_t token,
		    struct text *records);

#endif
