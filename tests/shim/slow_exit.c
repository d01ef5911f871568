/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon: it gets SIGTERM while it exits, as from a `ringfs umount`
 * that finds it too slow. */
#include <signal.h>
#include <unistd.h>

static void __attribute__((destructor)) signal_at_exit(void)
{
	kill(getpid(), SIGTERM);
}
