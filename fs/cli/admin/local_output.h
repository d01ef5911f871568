/* SPDX-License-Identifier: MIT */
/* Counts the finished jobs whose output is stored only on this node, for `leave`. */
#ifndef FS_CLI_ADMIN_LOCAL_OUTPUT_H
#define FS_CLI_ADMIN_LOCAL_OUTPUT_H

#include <jansson.h>
#include <stdint.h>

/* Say on stderr how many done or parked jobs that concerns, if any, and how to save their
 * output. document is status/json of the mount at dir. Blocks for at most wait_ms, even if
 * the daemon hangs. */
void local_output_warn(const char *verb, const char *dir,
		       const json_t *document, uint64_t wait_ms);

#endif
