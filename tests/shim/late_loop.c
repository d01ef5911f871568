/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon: holds it up just before its event loop starts, for longer than
 * it waits for other nodes. */
#include <dlfcn.h>
#include <unistd.h>
#include <uv.h>

int uv_signal_start(uv_signal_t *handle, uv_signal_cb signal_cb, int signum)
{
	typeof(uv_signal_start) *real = NULL;

	if (signum == SIGTERM)
		sleep(11);
	*(void **)&real = dlsym(RTLD_NEXT, "uv_signal_start");
	return real(handle, signal_cb, signum);
}
