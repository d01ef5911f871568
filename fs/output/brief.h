/* SPDX-License-Identifier: MIT */
/* Short output is committed to the log together with the key's success, so that
 * it survives the loss of the node that ran the command.
 *
 * The daemon receives all output before the worker reports success (RING_KEEP),
 * and buffers short output until then. If the daemon missed a part, as in an
 * upgrade, the output exists only in the node's store.
 *
 * Thread: the loop. */
#ifndef FS_OUTPUT_BRIEF_H
#define FS_OUTPUT_BRIEF_H

#include "fs/output/wire.h"

/* The size limit for stdout and stderr together. If only stdout fits, stdout
 * alone is kept. */
#define BRIEF_BYTES 512

void brief_append(const struct ring *ring, const struct output_append *a);
void brief_finish(void);

/* Add the output of key's running attempt to the args of its RING_KEEP, if the
 * output is complete and short. args borrows it until the next append. */
void brief_lend(const struct ring_key *key, struct ring_args *args);

/* Get a stream of key's successful attempt. The bytes are valid as long as key
 * is. Returns false if the Raft log does not have the stream. */
bool brief_get(const struct ring_key *key, enum output_stream stream,
	       struct bytes_in *out);

#endif
