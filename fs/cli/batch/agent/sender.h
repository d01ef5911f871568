/* SPDX-License-Identifier: MIT */
/* Answers FRAME_PULL: sends a large result from this host's store straight to
 * the caller (fs/cli/batch/run/delivery.h). */
#ifndef FS_CLI_BATCH_AGENT_SENDER_H
#define FS_CLI_BATCH_AGENT_SENDER_H

#include "fs/cli/batch/hosts/frames.h"

/* Zero this struct before its first use. */
struct sender {
	bool is_active;

	/* Private to sender.c. */
	uint32_t serial;
	int fd; /* negative if the file cannot be opened */
	uint64_t offset, size;
};

/* Start the transfer for request, the body of a FRAME_PULL. Any transfer in
 * progress is abandoned. */
void sender_start(struct sender *s, struct bytes_in request);

/* Queue the next FRAME_PULLED. s must be active. */
void sender_put(struct sender *s, struct frames *wire);

#endif
