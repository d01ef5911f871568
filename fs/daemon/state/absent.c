/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/absent.h"

#include <errno.h>
#include <fcntl.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/daemon/config/options.h"
#include "fs/daemon/state/launch.h"
#include "fs/daemon/state/state_impl.h"
#include "fs/text/quote.h"
#include "gossip/base/fd.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

/* Return whether the state directory dir belongs to a cluster, even if it is damaged or
 * waits to rejoin after a repair. Do not test its lock, because that could make a
 * starting daemon fail. */
static bool has_cluster(const char *dir)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct state s = {0};
	struct opening o = {.dir = dir,
			    .fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
			    .errmsg = errmsg};

	if (o.fd < 0)
		return false;
	int rc = state_read_identity(&o, &s);
	bool has = rc == -EUCLEAN || state_has(&o, STATE_REJOIN) ||
		   (rc == 0 && state_has_cluster(&s) && !o.is_unserved);

	fd_close(&o.fd);
	return has;
}

/* Return whether the membership marker DIR.member (peers.c) exists. This works for
 * users who may not read the file. */
static bool has_member_marker(const char *dir)
{
	char *path = xasprintf("%s.member", dir);
	bool has = access(path, F_OK) == 0;

	free(path);
	return has;
}

static char *advice_for_state(const char *dir, const char *mountpoint)
{
	struct launch launch;

	if (dir == NULL || (!has_cluster(dir) && !has_member_marker(dir)))
		return NULL;
	if (mountpoint != NULL && !launch_was_at(dir, mountpoint))
		return NULL;
	launch_load(dir, &launch);
	const char *command = launch.field[LAUNCH_START];
	char *advice = xasprintf(
		"this machine has a node in '%s'; if it is not running, %s%s",
		dir,
		command != NULL ? "start it with: "
				: "its owner can start it with the same "
				  "'ringfs mount' command as before",
		command != NULL ? command : "");

	launch_finish(&launch);
	return advice;
}

static bool is_ring_at(const struct mntent *entry, const char *mountpoint)
{
	if (mountpoint != NULL && strcmp(entry->mnt_dir, mountpoint) != 0)
		return false;
	return strcmp(entry->mnt_type, "ringfs") == 0 ||
	       strcmp(entry->mnt_type, "fuse.ringfs") == 0;
}

static char *advice_for_fstab(const char *mountpoint)
{
	FILE *fstab = setmntent("/etc/fstab", "re");
	const struct mntent *entry = NULL;
	struct text advice = {0};

	if (fstab == NULL)
		return NULL;
	do
		entry = getmntent(fstab);
	while (entry != NULL && !is_ring_at(entry, mountpoint));
	if (entry != NULL) {
		text_puts(&advice, "this machine has a node in /etc/fstab; "
				   "start it with: mount ");
		quote_for_shell(&advice, entry->mnt_dir);
		text_add(&advice, "", 1);
	}
	endmntent(fstab);
	return advice.base;
}

/* Look in /etc/fstab, in the user's default state directory, and in root's. Root's node
 * is relevant to every user, because subcommands also use root's mount. */
static char *find_advice(const char *mountpoint)
{
	char *own = options_default_state();
	char *advice = advice_for_fstab(mountpoint);

	if (advice == NULL)
		advice = advice_for_state(own, mountpoint);
	if (advice == NULL)
		advice = advice_for_state(OPTIONS_ROOT_STATE, mountpoint);
	free(own);
	return advice;
}

char *absent_advice(void)
{
	return find_advice(NULL);
}

char *absent_advice_at(const char *dir)
{
	char *mountpoint = realpath(dir, NULL);
	char *advice = mountpoint != NULL ? find_advice(mountpoint) : NULL;

	free(mountpoint);
	return advice;
}
