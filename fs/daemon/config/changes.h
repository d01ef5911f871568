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

/* Write record to STATE/config, or remove that file if record is NULL. If the
 * write fails, changes_find() will report no changes. */
void changes_save(const char *state, const char *record);

/* Return the contents of STATE/config, or NULL if it is missing or invalid. free() releases
 * it. */
char *changes_load(const char *state);

/* Return the path of the configuration file in record, or in STATE/config; NULL if there is
 * no record. free() releases it. */
char *changes_path_in(const char *record);
char *changes_saved_path(const char *state);

/* Return whether record, which may be NULL, has the option NAME=VALUE. */
bool changes_has_entry(const char *record, const char *entry);

/* Return the names of the options that have changed since startup, as "a, b".
 * Returns NULL if there are none, or if that is unknown. The caller frees the
 * result. */
char *changes_find(const char *state);

#endif
