/* SPDX-License-Identifier: MIT */
/* Loaded into `ringfs retry`: it is stopped when it has listed the parked keys and is
 * about to retry them, so that the listing can get old. */
#include <dlfcn.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t write(int fd, const void *bytes, size_t n)
{
	static atomic_flag has_stopped = ATOMIC_FLAG_INIT;
	static const char verb[] = "unpark";
	ssize_t (*real)(int, const void *, size_t);

	*(void **)&real = dlsym(RTLD_NEXT, "write");
	if (n >= strlen(verb) && memcmp(bytes, verb, strlen(verb)) == 0 &&
	    !atomic_flag_test_and_set(&has_stopped))
		(void)raise(SIGSTOP);
	return real(fd, bytes, n);
}
