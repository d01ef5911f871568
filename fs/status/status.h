/* SPDX-License-Identifier: MIT */
/* The data of status/, and functions that status/, peers/ and ctl use from each
 * other. Thread: the loop. */
#ifndef FS_STATUS_STATUS_H
#define FS_STATUS_STATUS_H

#include <stdbool.h>
#include <stddef.h>
#include <time.h>

#include "fs/status/facts.h"
#include "fs/status/health_log.h"
#include "fs/status/unattended.h"

struct gossip_id;
struct peer;
struct tree;
struct status_texts;

/* The data of the directory. */
struct status {
	struct facts_events events;
	enum ring_health health;
	char reason[RING_ERRMSG_SIZE];
	struct status_texts *texts; /* private to text.c */
	struct health_log conditions;
	struct rates rates;
	struct cron cron;
	struct overdue overdue;
	struct unattended unattended;
	uint64_t renew_ms;	 /* when the cron jobs are next looked at */
	struct trend memory;	 /* that is pinned */
	bool events_owed;	 /* a change has not been announced yet */
	uint64_t events_next_ms; /* earliest time of the next announcement */
};
struct status *status_of(struct tree *t);

/* Return how much processor time the loop has used, in microseconds. */
static inline uint64_t status_spent_us(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts);
	return (uint64_t)ts.tv_sec * 1000000 + (uint64_t)ts.tv_nsec / 1000;
}

/* Gather all current facts. needs: FACTS_... facts_finish() releases them. */
void dir_status_facts(struct tree *t, unsigned needs, struct facts *out);

/* Add the text of queues/Q/status/NAME; file is the index of NAME in
 * facts_queue_files. 0; -ENOENT: there is no such queue, or file. */
int status_queue_text(struct tree *t, uint32_t queue, size_t file,
		      struct text *out);

/* Return whether changes of status/name are announced to watchers. */
bool dir_status_is_announced(const char *name);

/* Return all members as peers/ shows them, as a new array of *n that free()
 * releases. Pointers in it are borrowed until the next turn of the loop. */
struct peer *dir_peers_all(struct tree *t, size_t *n);

/* Forget the member shown as name. is_unlink: the kernel raises the event. 0;
 * -ENOENT; -EBUSY: it is alive. */
int dir_peers_forget(struct tree *t, const char *name, bool is_unlink);

/* Find the id of the member shown as peers/NAME. */
bool dir_peers_find(struct tree *t, const char *name, struct gossip_id *id);

#endif
