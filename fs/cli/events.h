/* SPDX-License-Identifier: MIT */
/* Reads a key's history from the attribute user.ring.history, and its verdict:
 * the result and its cause (ring/result.h). */
#ifndef FS_CLI_EVENTS_H
#define FS_CLI_EVENTS_H

#include <jansson.h>

#include "gossip/base/text.h"
#include "ring/ring.h"

#define EVENTS_MAX 18 /* submission + 16 past events + running attempt */

/* The strings are empty where nothing is known. */
struct event {
	unsigned attempt; /* 0: the event is not an attempt */
	const char *node, *outcome, *why;
	double began, ended; /* seconds since 1970; ended is 0 while it runs */
	int status;	     /* exit status, negated signal, or 0 if unknown */
};

struct events {
	struct event all[EVENTS_MAX]; /* the oldest first */
	size_t n;
	struct text text; /* the buffer that the strings point into */
};

/* Read the history of the key at path, relative to dir_fd. It is empty if the
 * daemon keeps no history. Returns 0 or a negative errno. Call events_finish()
 * in either case. */
int events_read(int dir_fd, const char *path, struct events *out);
void events_finish(struct events *events);

bool event_is(const struct event *e, const char *outcome);

/* Read the verdict on the key at path, below dir_fd. 0 or a negative errno. */
int events_read_verdict(int dir_fd, const char *path, struct ring_verdict *out);

/* Append the start time of e in UTC, or its duration, such as 1.25s. */
void event_put_began(const struct event *e, struct text *out);
void event_put_took(const struct event *e, struct text *out);

/* Make an array with an object for each event. json_decref() releases it. */
json_t *events_json(const struct events *events);

#endif
