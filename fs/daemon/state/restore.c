/* SPDX-License-Identifier: MIT */
/* Fills an empty state directory from a backup.
 *
 * If the daemon crashes before it first serves the mount, the next start removes
 * everything that was written here (is_unserved in state.c).
 *
 * DIR/restored has a hash of the backup's path. A later start with the same path does
 * not read the backup. So --restore may stay in a systemd unit or in the configuration,
 * even if the backup is replaced or removed. */
#include "fs/daemon/state/state_impl.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "fs/backup/backup.h"

static size_t format_marker(const struct opening *o, char bytes[FILE_MAX])
{
	const char *path = o->wish->restore;

	return (size_t)snprintf(bytes, FILE_MAX, "path %016" PRIx64 "\n",
				(uint64_t)XXH3_64bits(path, strlen(path)));
}

int state_mark_restored(const struct opening *o)
{
	char mark[FILE_MAX];
	int rc = state_replace_file(o->fd, STATE_RESTORED, mark,
				    format_marker(o, mark));

	return rc != 0 ? state_refuse_file(o, rc, STATE_RESTORED) : 0;
}

int state_check_restored(const struct opening *o)
{
	char want[FILE_MAX], have[FILE_MAX];
	size_t len = format_marker(o, want), have_len = 0;

	if (o->wish->backup == NULL &&
	    state_read_file(o->fd, STATE_RESTORED, have, &have_len) == 0 &&
	    have_len == len && memcmp(want, have, len) == 0)
		return 0;
	return state_refuse(o, -EEXIST,
			    "the state in '%.300s' belongs to a cluster "
			    "already, and is not replaced; start without "
			    "--restore, or with an empty --state",
			    o->dir);
}

int state_read_backup(struct opening *o)
{
	if (o->wish->joins && !o->wish->is_new)
		return state_refuse(o, -EINVAL,
				    "--restore and --join contradict each "
				    "other: one node restores the backup, and "
				    "the others join it");
	if (o->wish->backup != NULL)
		return 0;
	return backup_read(o->wish->restore, &o->backup, o->errmsg);
}

/* Move gossip/ aside if it exists. A repair may have kept it, with the values and
 * events of the former cluster. */
static int set_values_aside(const struct opening *o)
{
	char *aside = NULL;
	int rc = state_has(o, "gossip") ? state_move_aside(o, "gossip", &aside)
					: 0;

	free(aside);
	return rc;
}

int state_restore(const struct opening *o, const struct state *s)
{
	struct backup *b = o->backup != NULL ? o->backup : o->wish->backup;
	const struct ring_image_target where = {.dir = o->dir,
						.cluster = s->cluster,
						.node = s->node,
						.asked = o->wish->settings};
	int rc = set_values_aside(o);

	if (rc == 0)
		rc = state_mark_restored(o);
	if (rc != 0)
		return rc;
	rc = backup_restore(b, &where, o->errmsg);
	if (rc != 0) /* free the disk space for the next start */
		state_remove_restored(o);
	return rc;
}

int state_remove_restored(const struct opening *o)
{
	static const char *const written[] = {
		"wal", "store", "store.new", "gossip", STATE_RESTORED, NULL};
	int rc = 0;

	if (!state_has(o, STATE_RESTORED))
		return 0;
	for (size_t i = 0; rc == 0 && written[i] != NULL; i++)
		rc = state_remove_tree(o, written[i]);
	return rc;
}
