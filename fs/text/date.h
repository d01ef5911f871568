/* SPDX-License-Identifier: MIT */
/* The form in which subcommands print a point in time. */
#ifndef FS_TEXT_DATE_H
#define FS_TEXT_DATE_H

#include <time.h>

#define DATE_SIZE 32

/* Write seconds since 1970 to room as a date in UTC, such as
 * 2027-01-05T03:00:07Z, and return room. An unknown time (0) gives "-". */
const char *date_format(time_t seconds, char room[DATE_SIZE]);

#endif
