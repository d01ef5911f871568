/* SPDX-License-Identifier: MIT */
/* Files that are one side of a conversation each: those in call/CMD/ and in
 * serve/.
 *
 * Each lookup of a name makes a new node, because the kernel locks a node
 * during a write, and one conversation must not block another. A node is one
 * conversation, even if it is opened several times: a program that reads
 * /dev/stdin opens it anew. A node lasts until the kernel forgets it, and is
 * charged to the user who has looked it up.
 *
 * The next lookup of a name by the same user gets the node that was closed
 * last: the kernel still knows that node, and then needs one lookup instead of
 * two. Other users may still have a path to it, by O_PATH and /proc, so they
 * cannot open it in call/.
 *
 * A call that cannot proceed is parked until the conversation has news, or its
 * caller is interrupted. Thread: the loop. */
#ifndef FS_RPC_FILE_H
#define FS_RPC_FILE_H

#include "fs/rpc/talk.h"
#include "fs/vfs/vfs.h"
#include "gossip/base/hash.h"

struct parked;

struct talk_file {
	struct talk_end end; /* must be first, for talks_next() */
	char *cmd;
	char *key;	 /* NULL: the file is in serve/ */
	unsigned n_open; /* number of handles */
	bool can_read;	 /* one of them can read */

	/* In call/, the error with which the request was refused. In serve/, the
	 * result of reads after the status was set. */
	int rc;

	/* For call/. */
	bool has_asked; /* a handler may get the request */
	bool is_over;	/* the answer was read completely, or refused */
	size_t n_asked; /* size of the request in bytes */

	/* For serve/. */
	int status;   /* reported by the last close */
	pid_t opener; /* the process that waited for the request; 0: unknown */

	/* Private to file.c. */
	uint64_t id;
	uint64_t number; /* inode number, the same for all nodes of a name */
	uid_t uid;	 /* who looked it up */
	uint64_t n_refs; /* of the kernel, one for each lookup */
	bool is_closed;	 /* it is in talk_files.closed */
	UT_hash_handle by_number;
	struct parked *parked;
	UT_hash_handle hh;
};

/* Return the conversations of this node. */
struct talks *talk_file_talks(struct tree *t);

/* Make a node for cmd and key, which are copied, in a lookup by uid. 0, or
 * -ENOSPC. */
int talk_file_make(struct tree *t, const char *cmd, const char *key, uid_t uid,
		   uint64_t *id);

/* Return the file with this id, or NULL if it was forgotten. */
struct talk_file *talk_file_find(struct tree *t, uint64_t id);

/* Open the file for c, which the caller answers with call_reply(). Returns NULL
 * if the file was forgotten; then c has been answered. */
struct talk_file *talk_file_open(struct call *c);

/* Close h. Returns the file if this was its last handle, for
 * talk_file_leave(). */
struct talk_file *talk_file_close(struct handle *h);
/* End the conversation of a file that is not open, with rc as in talk_leave().
 * This may free f. */
void talk_file_leave(struct tree *t, struct talk_file *f, int rc);

/* An action of a call, and the condition for it. */
struct talk_step {
	bool (*can)(const struct talk_file *f, const struct call *c);
	/* Ends c. bytes is what it writes, c->size of them. */
	void (*act)(struct talk_file *f, struct call *c, const char *bytes);
	bool is_last; /* the call has had its effect: do not repeat it */
};

/* Perform step now, or as soon as possible. bytes is what c writes, borrowed;
 * or NULL. */
void talk_file_do(struct talk_file *f, struct call *c,
		  const struct talk_step *step, const char *bytes);

/* Reads up to c->size bytes. */
extern const struct talk_step talk_file_read;

/* For struct files and struct dir. */
void talk_file_forget(struct tree *t, uint64_t id, uint64_t n);
int talk_file_attr(struct tree *t, uint64_t id, struct stat *st);
void talk_file_on_status(struct tree *t);
uint64_t talk_file_tick(struct tree *t, uint64_t now_ms);
void talk_file_finish(struct tree *t);
void talk_file_save(struct tree *t, const struct handle *h, struct buf *out);
void talk_file_load(struct tree *t, struct handle *h, struct bytes_in *in);
void talk_file_save_all(struct tree *t, struct buf *out);
void talk_file_load_all(struct tree *t, struct bytes_in *in);

#endif
