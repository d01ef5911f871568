/* SPDX-License-Identifier: MIT */
/* Process titles, which show in ps(1) what each process of a batch is for:
 *
 *   ringfs map [watchdog] -j4 -- gzip
 *
 * The role is inserted after the subcommand. The process name, the other
 * arguments and /proc/PID/environ do not change, so pidof(1) and pgrep(1) still
 * find the process. A kernel without CONFIG_CHECKPOINT_RESTORE shows no titles. */
#ifndef FS_CLI_FRONT_TITLE_H
#define FS_CLI_FRONT_TITLE_H

/* Turn titles on for this process and those that it forks. Without this call,
 * the functions below do nothing. */
void title_enable(void);

/* Show role in the title of this process. Call it from the main thread. */
void title_set(const char *role);

/* Like title_set(), except in the process that called title_enable(). */
void title_set_if_forked(const char *role);

#endif
