/* SPDX-License-Identifier: MIT */
/* The ringfs binary as it is sent to a host: without symbols and debug
 * information, and compressed. The static binary contains its own copy for hosts that have zstd.
 * Otherwise the caller compresses it, if both machines have gzip. Each form is prepared once, and
 * stays in memory. */
#ifndef FS_CLI_BATCH_SSH_PAYLOAD_H
#define FS_CLI_BATCH_SSH_PAYLOAD_H

#include "gossip/base/text.h"

/* Return the reply to the line "ringfs-send" of bootstrap.sh:
 *
 *   "zstd", "gzip" or "plain" | " " | bytes that follow | " " | size of the binary | "\n"
 *   the bytes
 *
 * self is the path of the running program, and accepted lists the formats that the host
 * can decompress. Both numbers are 0 if no binary can be read. */
const struct text *payload_get(const char *self, const char *accepted);

#endif
