/* SPDX-License-Identifier: MIT */
/* Outputs that are short enough to go into the log with the success of their key,
 * so that they outlive the node that ran the command.
 *
 * The daemon sees each append before the worker's `keep`, and holds the short
 * ones in memory until then. An output of which it has missed a part, as in an
 * upgrade, is only in the node's store.
 *
 * Thread: the loop. */
#ifndef FS_OUTPUT_BRIEF_H
#define FS_OUTPUT_BRIEF_H

#include "fs/output/wire.h"

/* Of both streams together. If only stdout fits, that is kept. */
#define BRIEF_BYTES 512

void brief_append(const struct ring *ring, const struct output_append *a);
void brief_finish(void);

/* Put the output of the running attempt of key into the args of its RING_KEEP, if
 * it is whole and short. They borrow it until the next append. */
void brief_lend(const struct ring_key *key, struct ring_args *args);

/* Get a stream of the attempt with which key has succeeded, borrowed like the key.
 * False: the log does not have it. */
bool brief_get(const struct ring_key *key, enum output_stream stream,
	       struct bytes_in *out);

#endif
