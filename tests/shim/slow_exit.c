/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon: it gets SIGTERM while it exits, as from a `ringfs umount`
 * that finds it too slow. The first one comes just as it gives up its handler. */
#include <dlfcn.h>
#include <signal.h>
#include <unistd.h>

int sigaction(int sig, const struct sigaction *act, struct sigaction *oact)
{
	int (*next)(int, const struct sigaction *, struct sigaction *) = NULL;

	*(void **)&next = dlsym(RTLD_NEXT, "sigaction");
	int rc = next(sig, act, oact);

	if (sig == SIGTERM && act != NULL && act->sa_handler == SIG_DFL)
		kill(getpid(), SIGTERM);
	return rc;
}

static void __attribute__((destructor)) signal_at_exit(void)
{
	kill(getpid(), SIGTERM);
}
