/* SPDX-License-Identifier: MIT */
#include "fs/daemon/holder/wait_limit.h"

#include <stdlib.h>
#include <string.h>

#include "fs/text/attempt_path.h"

#define PROBE_PREFIX                                                           \
	".ringfs-" /* of the names that our own processes look up */
#define QUEUES	 "queues/"
#define ATTEMPTS (ATTEMPTS_DIR "/")
#define DECIMAL	 10

static bool is(const char *dir, const char *path)
{
	return dir != NULL && strcmp(dir, path) == 0;
}

/* Return the part of dir below the root of its queue. */
static const char *within_queue(const char *dir)
{
	if (strncmp(dir, QUEUES, strlen(QUEUES)) != 0)
		return dir;
	const char *slash = strchr(dir + strlen(QUEUES), '/');

	return slash != NULL ? slash + 1 : dir;
}

static bool is_kept_attempt(const struct held_locks *locks, const char *name)
{
	const char *dash = strchr(name, '-');

	return dash != NULL &&
	       held_locks_keeps_attempt(locks,
					strtoull(dash + 1, NULL, DECIMAL));
}

bool wait_names_kept_key(const struct held_locks *locks, const char *dir,
			 const char *name)
{
	return (dir == NULL || is(dir, "owned/") || is(dir, "keys/")) &&
	       held_locks_keeps(locks, name);
}

bool wait_leads_to_kept_keys(const char *dir, const char *name)
{
	return is(dir, "") && (is(name, "owned") || is(name, "keys") ||
			       is(name, ATTEMPTS_DIR));
}

bool wait_tells_liveness(const char *name)
{
	return is(name, "status") || is(name, "leading");
}

/* Return whether a worker needs the name for its kept key: as the target of a rename, as the
 * directory of its attempt, or as a scratch file for its next checkpoint. */
static bool serves_kept_key(const struct held_locks *locks, const char *dir,
			    const char *name)
{
	if (is(dir, ATTEMPTS))
		return is_kept_attempt(locks, name);
	if (is(dir, "owned/") && name[0] == '.')
		return held_locks_keeps_any(locks);
	return (is(dir, "done/") || is(dir, "parked/") ||
		is(dir, "recover/")) &&
	       held_locks_keeps(locks, name);
}

enum wait_limit wait_limit_of(const struct held_locks *locks, const char *dir,
			      const char *name)
{
	static const char *const never[] = {"status/", "leading/", "owned/",
					    "release/", ATTEMPTS};

	if (strncmp(name, PROBE_PREFIX, strlen(PROBE_PREFIX)) == 0)
		return WAIT_NEVER;
	if (wait_names_kept_key(locks, dir, name) ||
	    serves_kept_key(locks, dir, name))
		return WAIT_FOR_LEASE;
	if (dir == NULL) /* the next daemon would not know the directory */
		return WAIT_NEVER;
	for (size_t i = 0; i < sizeof(never) / sizeof(never[0]); i++)
		if (is(within_queue(dir), never[i]))
			return WAIT_NEVER;
	return WAIT_BRIEFLY;
}
