/* SPDX-License-Identifier: MIT */
/* Loaded into a process: a thousand others seem to wait for each processor. */
#include <stdlib.h>
#include <unistd.h>

int getloadavg(double loadavg[], int nelem)
{
	for (int i = 0; i < nelem; i++)
		loadavg[i] = 1000.0 * (double)sysconf(_SC_NPROCESSORS_ONLN);
	return nelem;
}
