/* SPDX-License-Identifier: MIT */
/* Suppresses repeated lines in the log. Otherwise anybody who can cause a log
 * line could fill the disk.
 *
 * A line that was logged is not logged again for REPEATS_MS. After that, or before
 * a new line, the number of repetitions is logged. The line that came last is
 * logged last, so the end of the log says what is true now, such as "ready" after
 * "isolated". This code knows no log and no clock. Thread: any, but one at a
 * time. */
#ifndef FS_LOG_REPEATS_H
#define FS_LOG_REPEATS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPEATS_MS  10000
#define REPEATS_MAX 16 /* number of different lines that are remembered */

struct repeat {
	char *line;
	int level;
	uint64_t until_ms;
	size_t n;	 /* repetitions since it was logged */
	uint64_t n_last; /* the number of the latest one among all lines */
};

struct repeats {
	struct repeat said[REPEATS_MAX]; /* line is NULL in unused entries */
	uint64_t n_lines;
};

/* Return true if line was logged a moment ago; it is counted then. Call this
 * before logging a line. */
bool repeats_add(struct repeats *r, uint64_t now_ms, int level,
		 const char *line);

/* Get a line that was repeated and whose time is over. free() releases out->line.
 * Returns false if there is none. Call this until then, before logging a line.
 * With UINT64_MAX as the time, it returns all. */
bool repeats_take(struct repeats *r, uint64_t now_ms, struct repeat *out);

/* Return when to call repeats_take() although nothing is logged; UINT64_MAX:
 * never. */
uint64_t repeats_due_ms(const struct repeats *r, uint64_t now_ms);

#endif
