/* SPDX-License-Identifier: MIT */
#include "fs/cli/denied.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/text/quote.h"
#include "gossip/base/mem.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define ONLY_OWNER "only the mount's owner and root may do this"

static struct {
	char *mount_dir, *queue;
	bool needs_owner;
	char *text; /* the last result of denied_strerror() */
} target;

void denied_remember(const char *mount_dir, const char *queue)
{
	free(target.mount_dir);
	free(target.queue);
	target.mount_dir = xstrdup(mount_dir);
	target.queue = queue != NULL ? xstrdup(queue) : NULL;
}

void denied_require_owner(void)
{
	target.needs_owner = true;
}

static char *name_user(uid_t uid)
{
	const struct passwd *user = getpwuid(uid);

	return user != NULL ? quote_argument_string(user->pw_name)
			    : xasprintf("%u", (unsigned)uid);
}

static char *name_group(gid_t gid)
{
	const struct group *group = getgrgid(gid);

	return group != NULL ? quote_argument_string(group->gr_name)
			     : xasprintf("%u", (unsigned)gid);
}

static bool is_denied(const char *path, int rights)
{
	return faccessat(AT_FDCWD, path, rights, AT_EACCESS) < 0 &&
	       errno == EACCES;
}

static char *advise_joining(gid_t gid)
{
	char *group = name_group(gid), *user = name_user(geteuid());
	char *advice = xasprintf(
		"only members of the group %s may use this ring; have root run "
		"'usermod -aG %s %s', and log in again",
		group, group, user);

	free(user);
	free(group);
	return advice;
}

/* Only users outside the mount's group cannot even look up ctl. */
static char *explain_mount(const struct stat *root)
{
	char *ctl = xasprintf("%s/ctl", target.mount_dir);
	bool is_outsider = is_denied(ctl, F_OK);
	bool is_reader = !is_outsider && is_denied(ctl, W_OK);

	free(ctl);
	if (target.needs_owner && (is_outsider || is_reader))
		return xstrdup(ONLY_OWNER);
	if (is_reader)
		return xstrdup("the ring was mounted without --group, so only "
			       "its owner and root may change it");
	return is_outsider ? advise_joining(root->st_gid) : NULL;
}

static char *explain_queue(void)
{
	char *dir = xasprintf("%s/queues/%s", target.mount_dir, target.queue);
	struct stat st;
	bool is_private =
		is_denied(dir, R_OK | W_OK | X_OK) && stat(dir, &st) == 0;

	free(dir);
	if (!is_private)
		return NULL;
	char *owner = name_user(st.st_uid), *group = name_group(st.st_gid);
	char *why = xasprintf("the queue is private, with mode %03o and group "
			      "%s; ask its owner, %s, for access",
			      st.st_mode & ACCESSPERMS, group, owner);

	free(group);
	free(owner);
	return why;
}

/* Without --allow-other, even the root is denied. cli_mount_find() has said so. */
static char *explain(void)
{
	struct stat root;

	if (target.mount_dir == NULL || is_denied(target.mount_dir, X_OK) ||
	    stat(target.mount_dir, &root) < 0)
		return NULL;
	char *why = explain_mount(&root);

	return why == NULL && target.queue != NULL ? explain_queue() : why;
}

/* Return whether the caller is known to be neither root nor the owner of path, who is
 * stored in *owner. */
static bool belongs_to_other(const char *path, uid_t *owner)
{
	struct stat st;

	if (path == NULL || stat(path, &st) < 0)
		return false;
	*owner = st.st_uid;
	return geteuid() != 0 && geteuid() != st.st_uid;
}

const char *denied_strerror(int rc)
{
	char *why = rc == -EACCES ? explain() : NULL;

	if (rc == -EPERM && target.needs_owner &&
	    belongs_to_other(target.mount_dir, &(uid_t){0}))
		why = xstrdup(ONLY_OWNER);
	if (why == NULL)
		return strerror(-rc);
	free(target.text);
	target.text = xasprintf("%s (%s)", strerror(-rc), why);
	free(why);
	return target.text;
}

static bool has_other_creator(uid_t *creator)
{
	char *dir = xasprintf("%s/queues/%s", target.mount_dir, target.queue);
	bool has = belongs_to_other(dir, creator);

	free(dir);
	return has;
}

void denied_add_owners(struct text *hint, enum denied_object object)
{
	uid_t creator = 0;

	if (!belongs_to_other(target.mount_dir, &(uid_t){0}) ||
	    (target.queue != NULL && !has_other_creator(&creator)))
		return;
	text_puts(hint, " (only ");
	if (object == DENIED_KEY)
		text_puts(hint,
			  "the user who last submitted or took the key, ");
	if (target.queue != NULL) {
		char *name = name_user(creator);

		text_printf(hint, "%s as the user who made the queue, ", name);
		free(name);
	}
	text_puts(hint, "the mount's owner and root may do this)");
}
