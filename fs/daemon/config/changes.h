/* SPDX-License-Identifier: MIT */
/* Detects changes to the configuration file since the daemon started. An
 * upgrade keeps the old options, and must warn about that. At startup the
 * daemon saves the file's path in STATE/config, followed by one NAME=VALUE line
 * per entry. Thread: any; blocks. */
#ifndef FS_DAEMON_CONFIG_CHANGES_H
#define FS_DAEMON_CONFIG_CHANGES_H

#include "fs/daemon/config/config.h"
#include "gossip/base/text.h"

void changes_add_entry(struct text *record, const struct config_entry *e);

/* Save the record, or remove the former one if record is NULL. If that fails,
 * changes are not reported. */
void changes_save(const char *state, const char *record);

/* Name the options that differ by now, as "a, b"; NULL: there are none, or that
 * is unknown. free() releases the result. */
char *changes_find(const char *state);

#endif
