/* SPDX-License-Identifier: MIT */
/* Loaded into a daemon: resolving the name "hangs" creates the file RINGFS_ASKED, and
 * never returns. */
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's */
int getaddrinfo(const char *host, const char *service,
		const struct addrinfo *hints, struct addrinfo **out)
{
	int (*real)(const char *, const char *, const struct addrinfo *,
		    struct addrinfo **);
	const char *asked = getenv("RINGFS_ASKED");

	if (asked != NULL && host != NULL && strcmp(host, "hangs") == 0) {
		close(open(asked, O_WRONLY | O_CREAT | O_CLOEXEC, 0644));
		for (;;)
			pause();
	}
	*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
	return real(host, service, hints, out);
}
