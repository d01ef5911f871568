/* SPDX-License-Identifier: MIT */
/* Two files that let a node without a log find its cluster again. Each lists
 * member addresses, one per line, up to FILE_MAX bytes.
 *
 *   DIR/rejoin  Written by a repair. The next start joins these members,
 *               regardless of its options, and then removes the file.
 *   DIR.member  Stored next to the state directory, to survive its removal. It
 *               keeps this machine from bootstrapping a second cluster by
 *               accident (holes 22). */
#include "fs/daemon/state/state_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define MEMBER_SUFFIX ".member"

void state_peers_add(struct state_peers *p, const char *address)
{
	for (size_t i = 0; i < p->n; i++)
		if (strcmp(p->addresses[i], address) == 0)
			return;
	if (p->n < STATE_PEERS_MAX)
		p->addresses[p->n++] = xstrdup(address);
}

void state_peers_finish(struct state_peers *p)
{
	while (p->n > 0)
		free(p->addresses[--p->n]);
}

static void read_peers(int dir_fd, const char *name, struct state_peers *out)
{
	char bytes[FILE_MAX];
	char *rest = NULL;
	size_t len = 0;

	if (state_read_file(dir_fd, name, bytes, &len) != 0)
		return;
	bytes[len] = '\0';
	for (char *line = strtok_r(bytes, "\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\n", &rest))
		state_peers_add(out, line);
}

void state_read_rejoin(const struct opening *o, struct state_peers *out)
{
	read_peers(o->fd, STATE_REJOIN, out);
}

int state_write_rejoin(const struct opening *o, const struct state_peers *p)
{
	char bytes[FILE_MAX];
	size_t len = 0;

	for (size_t i = 0; i < p->n; i++)
		if (len + strlen(p->addresses[i]) + 1 < FILE_MAX)
			len += (size_t)snprintf(bytes + len, FILE_MAX - len,
						"%s\n", p->addresses[i]);
	int rc = state_replace_file(o->fd, STATE_REJOIN, bytes, len);

	return rc < 0 ? state_refuse_file(o, rc, STATE_REJOIN) : 0;
}

void state_read_member(const char *dir, struct state_peers *out)
{
	char *path = xasprintf("%s" MEMBER_SUFFIX, dir);

	read_peers(AT_FDCWD, path, out);
	free(path);
}

int state_check_member(const struct opening *o)
{
	const char *key = o->wish->key_file;
	struct state_peers peers = {0};
	int rc = 0;

	state_read_member(o->dir, &peers);
	if (peers.n > 0 && !o->wish->is_new)
		rc = state_refuse_with(
			o, REMEDY_CHOOSE, -EINVAL,
			"this machine was a member of a cluster, but its state "
			"is gone; copy the file 'key' from a member's state to "
			"'%.200s%s', and start with --join %.90s; to start a "
			"second cluster instead, use --new",
			key != NULL ? key : o->dir, key != NULL ? "" : "/key",
			peers.addresses[0]);
	state_peers_finish(&peers);
	return rc;
}

/* Sync the directory that contains path. This modifies the string. */
static int sync_parent_dir(char *path)
{
	int fd = open(dirname(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = fd < 0 || fsync(fd) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return rc;
}

int state_mark_member(const char *dir, const char *address)
{
	char *path = xasprintf("%s" MEMBER_SUFFIX, dir);
	char *line = xasprintf("%s\n", address);
	int fd = open(path,
		      O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW,
		      0600);
	int rc = fd < 0 ? -errno : write_all(fd, line, strlen(line));

	if (rc == 0 && fsync(fd) < 0)
		rc = -errno;
	if (fd >= 0)
		close(fd);
	if (rc == 0)
		rc = sync_parent_dir(path);
	free(line);
	free(path);
	return rc;
}

void state_unmark_member(const char *dir)
{
	char *path = xasprintf("%s" MEMBER_SUFFIX, dir);

	unlink(path);
	free(path);
}
