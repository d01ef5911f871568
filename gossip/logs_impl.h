/* SPDX-License-Identifier: MIT */
/* The internal state of event logs, shared by logs.c, which updates them, and
 * log_files.c, which has the public functions. Each change is queued as a struct edit,
 * and becomes visible to readers once it is on disk. */
#ifndef GOSSIP_LOGS_IMPL_H
#define GOSSIP_LOGS_IMPL_H

#include "gossip/base/text.h"
#include "gossip/gossip_impl.h"

struct log {
	uint64_t id;
	struct text text;
	uint64_t changed_us;
	size_t n_dropped; /* the length of text, if that was freed to save memory */
	unsigned n_held;    /* references from gossip_log_hold() */
	unsigned n_readers; /* those of them that read */
	struct log *next;   /* in logs.held */
};

/* A topic has a current log ("now") and a rotated one ("former"). */
struct topic {
	char *name;
	struct log *now, *former;   /* what readers see; each may be NULL */
	uint64_t now_id, former_id; /* the ids after all pending edits, or 0 */
	uint64_t n_now, n_former;   /* the line counts after those edits */
	/* sb_transfer() when the last line was added to each log. */
	uint64_t now_transfer, former_transfer;
	/* The bytes that each log got while its rotation waited. */
	size_t now_excess, former_excess;
	uint64_t due_us; /* when the rate limit allows the next local event */
	struct topic *next;
};

enum what {
	MAKE, /* create the current log */
	/* Create a former log, for events from before this node joined. */
	FORMER,
	LINE,
	ROTATE, /* the current log becomes the former; a new one begins */
	GONE
};

struct edit {
	struct edit *next;
	struct topic *topic;
	enum what what;
	uint64_t id, old_id; /* old_id: the log that is removed */
	uint64_t former_id;  /* for ROTATE: the log that is rotated */
	uint64_t number, at_us;
	size_t len;
	char line[];
};

struct logs {
	struct events *events;
	struct topic *topics;
	struct index by_name; /* all topics that are not deleted */
	struct log *held;
	size_t n_bytes; /* memory used by pending edits */
	size_t excess;	/* the sum for all logs; see struct topic */
	uint64_t last_id;
	struct edit *first, **last;
	/* The first edit that is not in a disk batch yet. */
	struct edit *to_write;
	size_t n_written; /* edits in the current disk batch */
};

/* Find a topic by name, as if all pending edits were applied. Returns NULL if there is
 * none. */
struct topic *logs_find_topic(const struct logs *l, const char *name);
void logs_remove_topic(struct gossip *g, struct topic *t);
/* Find a log by id, and set *of to its topic. *of is NULL for a removed log that
 * readers still have open. */
struct log *logs_find_log(const struct gossip *g, uint64_t id,
			  const struct topic **of);
void logs_free_log(struct log *log);

#endif
