/* SPDX-License-Identifier: MIT */
/* The progress of all keys of the cluster, from status/json: "120 of 5000 done,
 * 12.5 a second, 6 min left". It begins with the first reading, because done/
 * has the keys of other days, and not those that are merely finished. */
#ifndef FS_CLI_PROGRESS_H
#define FS_CLI_PROGRESS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

struct text;

/* Start from {0}. */
struct progress {
	long long done;	    /* since the first reading */
	long long failed;   /* if the caller counts them */
	long long left;	    /* unfinished and not parked */
	long long finishes; /* the daemon's counter */
	double rate;	    /* finishes per second; negative: not known yet */
	bool has_delayed;   /* so the time that is left is unknown */
	uint64_t read_ms;   /* time of the last reading; 0: none yet */
};

/* Update done and rate from a counter of finishes, read at now_ms. */
void progress_sample(struct progress *p, long long finishes, uint64_t now_ms);

/* Update p from the document status/json, read at now_ms. */
void progress_read(struct progress *p, const json_t *document, uint64_t now_ms);

/* Add the progress line without a newline, or nothing if there are no keys. */
void progress_put(const struct progress *p, struct text *out);

/* Add ", 6 min left" for so many keys at that rate per second; nothing if there
 * is practically no progress. */
void progress_put_left(long long left, double rate, struct text *out);

#endif
