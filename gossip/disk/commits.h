/* SPDX-License-Identifier: MIT */
/* The file `commits` beside records.db counts the commits of that database.
 *
 * SQLite takes a missing or empty file for a new database, and a damaged write-ahead
 * log for one that a crash has cut short. Only a count outside the database shows such
 * a loss. It is written after each commit, without a flush, so it is never ahead.
 *
 *   u64 the count | u64 its complement
 *
 * Thread: any; blocks. */
#ifndef GOSSIP_DISK_COMMITS_H
#define GOSSIP_DISK_COMMITS_H

#include <stdint.h>

/* Return the count in dir, or 0 if the file is missing or damaged. */
uint64_t commits_read(const char *dir);
/* Record the count. After an error the file is behind, which is allowed. */
void commits_write(const char *dir, uint64_t n);

#endif
