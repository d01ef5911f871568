/* SPDX-License-Identifier: MIT */
#include "fs/text/date.h"

#include <string.h>

const char *date_format(time_t seconds, char room[DATE_SIZE])
{
	struct tm tm;

	if (seconds <= 0 || gmtime_r(&seconds, &tm) == NULL ||
	    strftime(room, DATE_SIZE, "%FT%TZ", &tm) == 0)
		memcpy(room, "-", sizeof("-"));
	return room;
}
