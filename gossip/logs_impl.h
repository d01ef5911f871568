/* SPDX-License-Identifier: MIT */
/* The internal state of event logs, shared by logs.c (how they are built) and
 * log_files.c (the interface for the layer above). */
#ifndef GOSSIP_LOGS_IMPL_H
#define GOSSIP_LOGS_IMPL_H

#include "gossip/base/text.h"
#include "gossip/gossip_impl.h"

struct log {
	uint64_t id;
	struct text text;
	uint64_t changed_us;
	unsigned n_held;  /* readers */
	struct log *next; /* in logs.held */
};

/* A topic: the logs that are shown, and the state after all pending edits. */
struct topic {
	char *name;
	struct log *now, *former;   /* shown; NULL: not yet, or none */
	uint64_t now_id, former_id; /* after all edits; 0: none */
	uint64_t n_now, n_former;   /* their lines, after all edits */
	uint64_t due_us;	    /* rate limit for local events */
	struct topic *next;
};

enum what {
	MAKE,	/* a new current log */
	FORMER, /* a former log, for events from before this node */
	LINE,
	ROTATE, /* the current log becomes the former; a new one begins */
	GONE
};

struct edit {
	struct edit *next;
	struct topic *topic;
	enum what what;
	uint64_t id, old_id; /* old_id: the log that is removed */
	uint64_t former_id;  /* of a ROTATE: the log that becomes the former */
	uint64_t number, at_us;
	size_t len;
	char line[];
};

struct logs {
	struct events *events;
	struct topic *topics;
	struct index by_name; /* except deleted topics */
	struct log *held;
	size_t n_bytes; /* size of the edits */
	uint64_t last_id;
	struct edit *first, **last;
	struct edit *to_write; /* the first edit not yet in a batch */
	size_t n_written;      /* edits in the batch */
};

/* Find a topic as it is after all edits; NULL: there is none. */
struct topic *logs_find_topic(const struct logs *l, const char *name);
void logs_remove_topic(struct gossip *g, struct topic *t);
/* Find a log and its topic. A log that only readers still hold has no topic. */
struct log *logs_find_log(const struct gossip *g, uint64_t id,
			  const struct topic **of);
void logs_free_log(struct log *log);

#endif
