/* SPDX-License-Identifier: MIT */
/* Prints the table of health conditions, in the form of the manual's table. */
#include <stdio.h>

#include "fs/status/health.h"

int main(void)
{
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		printf("| '%s' | %s | %s |\n", health_rows[i].name,
		       health_severity_name(health_rows[i].severity),
		       health_rows[i].message);
	return 0;
}
