/* SPDX-License-Identifier: MIT */
/* Extended attributes, which belong to the files. Most are read-only. */
#include <errno.h>
#include <string.h>

#include "fs/fuse/requests.h"
#include "fs/posix/permit.h"

/* Reply with the length, or with the bytes if they fit. */
static void reply_xattr(fuse_req_t req, const struct text *x, size_t size)
{
	if (size == 0)
		fuse_reply_xattr(req, x->len);
	else if (x->len > size)
		fuse_reply_err(req, ERANGE);
	else
		fuse_reply_buf(req, x->base, x->len);
}

/* Valid replies: buf, xattr; err ENODATA, ENOENT, ERANGE. */
void tree_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		   size_t size)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);
	struct text x = {0};
	int rc = -ENODATA;

	if (n.files != NULL && n.files->xattr != NULL)
		rc = n.files->xattr(t, n.id, name, &x);
	if (rc != 0)
		fuse_reply_err(req, -rc);
	else
		reply_xattr(req, &x, size);
	text_finish(&x);
}

/* Valid replies: buf, xattr; err ERANGE. */
void tree_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size)
{
	struct node n = tree_node(fuse_req_userdata(req), ino);
	struct text x = {0};

	if (n.files != NULL && n.files->xattr_names != NULL) {
		for (size_t i = 0; n.files->xattr_names[i] != NULL; i++) {
			text_puts(&x, n.files->xattr_names[i]);
			text_add(&x, "", 1);
		}
	}
	reply_xattr(req, &x, size);
	text_finish(&x);
}

/* An attribute that cannot be set is not supported: mv(1) copies attributes, and
 * complains of any other error. Valid replies: err 0, EACCES, EOPNOTSUPP, EROFS
 * and the files'. */
void tree_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		   const char *value, size_t size, int flags)
{
	struct tree *t = fuse_req_userdata(req);
	struct node n = tree_node(t, ino);
	/* After this answer for an ACL, cp -p uses chmod. With EACCES it would
	 * fail if the file is read-only. */
	bool is_acl = strncmp(name, "system.", 7) == 0;
	int error = is_acl ? EOPNOTSUPP : permit(req, &n, PERMIT_WRITE);

	(void)flags;
	if (error == 0 && (n.files == NULL || n.files->set_xattr == NULL ||
			   strlen(name) > RING_NAME_MAX))
		error = EOPNOTSUPP;
	if (error != 0) {
		fuse_reply_err(req, error);
	} else if (t->draining) {
		fuse_reply_err(req, EROFS);
	} else {
		struct call *c = call_in(req, CALL_PLAIN, &n, name);

		c->id = n.id;
		n.files->set_xattr(c, value, size);
	}
}

void tree_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name)
{
	(void)ino;
	(void)name;
	fuse_reply_err(req, EOPNOTSUPP);
}
