/* SPDX-License-Identifier: MIT */
/* Describes what a key is waiting for. */
#ifndef FS_CLI_KEYS_WAITS_H
#define FS_CLI_KEYS_WAITS_H

struct cli_mount;
struct text;

/* Append the rest of the sentence "it waits for ..." to out, or nothing if the
 * key is not waiting. path is relative to m->keys_fd. */
void waits_put(const struct cli_mount *m, const char *path, struct text *out);

#endif
