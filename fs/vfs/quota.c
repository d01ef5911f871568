/* SPDX-License-Identifier: MIT */
#include "fs/vfs/quota.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "fs/log/log.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

/* A user with something to count. */
struct quota {
	uid_t uid;
	size_t n_files, n_bytes;
	UT_hash_handle hh;
};

static struct quota *find(const struct tree *t, uid_t uid)
{
	struct quota *q;

	HASH_FIND(hh, t->quotas, &uid, sizeof(uid), q);
	return q;
}

static bool fits(size_t had, size_t n, size_t limit)
{
	return had <= limit && n <= limit - had;
}

void quota_keep(struct tree *t, uid_t uid, size_t n_files, size_t n_bytes)
{
	if (tree_is_owner(t, uid))
		return;
	struct quota *q = find(t, uid);

	if (q == NULL) {
		q = xcalloc(1, sizeof(*q));
		q->uid = uid;
		HASH_ADD(hh, t->quotas, uid, sizeof(q->uid), q);
	}
	q->n_files += n_files;
	q->n_bytes += n_bytes;
	t->n_quota_files += n_files;
	t->n_quota_bytes += n_bytes;
}

/* Log which limit is reached, because the caller gets only an errno. */
static int refuse(uid_t uid, bool is_own, int own_limit, int all_limit,
		  const char *what)
{
	if (is_own)
		log_warning("user %u has reached the limit of %d %s",
			    (unsigned)uid, own_limit, what);
	else
		log_warning("the users other than root and the mount owner "
			    "have together reached the limit of %d %s",
			    all_limit, what);
	return -ENOSPC;
}

int quota_take(struct tree *t, uid_t uid, size_t n_files, size_t n_bytes)
{
	if (tree_is_owner(t, uid))
		return 0;
	const struct quota *q = find(t, uid);
	bool has_files = fits(q == NULL ? 0 : q->n_files, n_files, QUOTA_FILES);
	bool has_bytes = fits(q == NULL ? 0 : q->n_bytes, n_bytes, QUOTA_BYTES);

	if (!quota_has_files_left(t, uid, n_files))
		return refuse(uid, !has_files, QUOTA_FILES, QUOTA_ALL_FILES,
			      "open files");
	if (!has_bytes || !fits(t->n_quota_bytes, n_bytes, QUOTA_ALL_BYTES))
		return refuse(uid, !has_bytes, QUOTA_BYTES >> 20,
			      QUOTA_ALL_BYTES >> 20,
			      "MiB of buffered contents and requests");
	quota_keep(t, uid, n_files, n_bytes);
	return 0;
}

bool quota_has_files_left(const struct tree *t, uid_t uid, size_t n)
{
	const struct quota *q = find(t, uid);

	return tree_is_owner(t, uid) ||
	       (fits(q == NULL ? 0 : q->n_files, n, QUOTA_FILES) &&
		fits(t->n_quota_files, n, QUOTA_ALL_FILES));
}

void quota_log_refusal(const struct tree *t, uid_t uid, unsigned limit,
		       const char *what)
{
	if (tree_is_owner(t, uid))
		log_warning("the limit of %u %s is reached; remove unused ones",
			    limit, what);
	else
		log_warning("user %u has reached the limit of %u %s for each "
			    "user, or of %u for all users but root and the "
			    "mount owner; remove unused ones",
			    (unsigned)uid, limit / 4, what, limit / 2);
}

void quota_give(struct tree *t, uid_t uid, size_t n_files, size_t n_bytes)
{
	struct quota *q = tree_is_owner(t, uid) ? NULL : find(t, uid);

	if (q == NULL) {
		assert(tree_is_owner(t, uid) || (n_files == 0 && n_bytes == 0));
		return;
	}
	assert(q->n_files >= n_files && q->n_bytes >= n_bytes);
	q->n_files -= n_files;
	q->n_bytes -= n_bytes;
	t->n_quota_files -= n_files;
	t->n_quota_bytes -= n_bytes;
	if (q->n_files > 0 || q->n_bytes > 0)
		return;
	HASH_DEL(t->quotas, q);
	free(q);
}
