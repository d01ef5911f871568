/* SPDX-License-Identifier: MIT */
/* A series consists of the unnamed batches that have the same command and directory. It
 * keeps a limited number of abandoned batches, so that a cron job that keeps failing does
 * not fill the cluster or its hosts. No I/O. */
#ifndef FS_CLI_BATCH_HOSTS_SERIES_H
#define FS_CLI_BATCH_HOSTS_SERIES_H

#include <stddef.h>
#include <stdint.h>

#define SERIES_KEPT_MAX 16

/* A batch that no `map` uses, and whose commands do not run. */
struct abandoned {
	const char *name; /* borrowed */
	uint64_t n_results;
	uint64_t used_s; /* when it was last used */
};

/* Sort the n batches so that those to remove come first, and return their number. These
 * have the fewest results and, among equals, are the oldest. */
size_t series_choose_surplus(struct abandoned *all, size_t n);

#endif
