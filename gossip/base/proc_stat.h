/* SPDX-License-Identifier: MIT */
/* Parses the text of /proc/PID/stat. The caller reads the file, because that may
 * block: the daemon must follow the rules in fs/callers/proc.h. Thread: any. */
#ifndef GOSSIP_BASE_PROC_STAT_H
#define GOSSIP_BASE_PROC_STAT_H

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

/* Numbered as in proc(5). */
enum proc_field {
	PROC_STATE = 3,
	PROC_PARENT = 4,
	PROC_START_TIME = 22,
	PROC_START_CODE = 26,
	PROC_END_CODE = 27,
	PROC_START_STACK = 28,
	PROC_START_DATA = 45,
	PROC_END_DATA = 46,
	PROC_START_BRK = 47,
	PROC_ENV_START = 50,
	PROC_ENV_END = 51,
	PROC_EXIT_CODE = 52, /* 0 without the right to trace the thread */
};

/* Return a pointer to the start of field in text, or "" if the field is missing. */
static inline const char *proc_stat_field(const char *text,
					  enum proc_field field)
{
	/* Field 2 is the name, which may contain spaces and parentheses. */
	const char *at = strrchr(text, ')');

	for (unsigned i = 2; at != NULL && i < field; i++)
		at = strchr(at + 1, ' ');
	return at != NULL ? at + 1 : "";
}

/* Return the value of a numeric field, or 0 if it is missing. */
static inline uint64_t proc_stat_number(const char *text, enum proc_field field)
{
	return strtoull(proc_stat_field(text, field), NULL, 10);
}

#endif
