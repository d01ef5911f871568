/* SPDX-License-Identifier: MIT */
/* The texts of status/, shared by all current readers.
 *
 * A text is rendered when its name is looked up, if something may have changed
 * since the last time. If the result is the same, the old text stays, with the
 * time of its last change. Otherwise a new text replaces it, with a serial
 * number that is part of the node id. So an open file has the text and the size
 * that were current when its name was looked up, and many open files cost no
 * more than one.
 *
 * A file that can name keys has a second, redacted text with its own node id, for
 * users outside the mount's group.
 *
 * Files whose changes are announced keep their node id, because watchers of
 * another node would get no more events. Thread: the loop. */
#ifndef FS_STATUS_TEXT_H
#define FS_STATUS_TEXT_H

#include "fs/vfs/vfs.h"

struct status_texts;

/* Accepts NULL. No file may be open. */
void status_texts_destroy(struct status_texts *all);

/* A key, or for the second function a node or the placement, has changed: texts
 * that depend on it must be rendered again. */
void status_text_key_news(struct tree *t);
void status_text_node_news(struct tree *t);

/* The text of a file has changed just now: update its time. */
void status_text_changed(struct tree *t, const char *name);

/* For struct dir: find the current id of name. 0 or -ENOENT. */
int status_text_lookup(struct tree *t, const struct node *at, const char *name,
		       uint64_t *id);

/* For struct dir: answer the lookup req with the redacted text of id, if the caller
 * may not read the full one. Returns whether it was answered. */
bool status_text_redacts(fuse_req_t req, const struct node *at,
			 const char *name, uint64_t id);

extern const struct files status_text_files;

#endif
