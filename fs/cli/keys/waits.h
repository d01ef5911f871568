/* SPDX-License-Identifier: MIT */
/* Says for what a key waits, in words. */
#ifndef FS_CLI_KEYS_WAITS_H
#define FS_CLI_KEYS_WAITS_H

struct cli_mount;
struct text;

/* Add to out what completes "it waits for ...", about the key whose file is at
 * path below m->keys_fd; nothing if it does not wait. */
void waits_put(const struct cli_mount *m, const char *path, struct text *out);

#endif
