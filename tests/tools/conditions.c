/* SPDX-License-Identifier: MIT */
/* Prints the name and severity of each health condition. */
#include <stdio.h>

#include "fs/status/health.h"

int main(void)
{
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		printf("%s %s\n", health_rows[i].name,
		       health_severity_name(health_rows[i].severity));
	return 0;
}
