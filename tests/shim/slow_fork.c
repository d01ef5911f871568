/* SPDX-License-Identifier: MIT */
/* Loaded into a shell. The first child that it forks while descriptor 3 is open creates
 * the file $RINGFS_FORKED, and goes on only after a signal. It still has the shell's
 * signal handlers then, like a child that waits for a processor. */
#include <dlfcn.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

static void await_signal(const char *path)
{
	sigset_t all, old;

	sigfillset(&all);
	sigprocmask(SIG_BLOCK, &all, &old);
	if (close(open(path, O_WRONLY | O_CREAT | O_EXCL, 0600)) == 0)
		sigsuspend(&old);
	sigprocmask(SIG_SETMASK, &old, NULL);
}

pid_t fork(void)
{
	const char *path = getenv("RINGFS_FORKED");
	pid_t (*next)(void) = NULL;

	*(void **)&next = dlsym(RTLD_NEXT, "fork");
	pid_t pid = next();

	if (pid == 0 && path != NULL && fcntl(3, F_GETFD) == 0)
		await_signal(path);
	return pid;
}
