/* SPDX-License-Identifier: MIT */
/* Declarations shared by draft.c, draft_table.c and draft_passed.c. */
#ifndef FS_KEYS_DRAFT_IMPL_H
#define FS_KEYS_DRAFT_IMPL_H

#include "fs/keys/attributes.h"
#include "fs/keys/draft.h"
#include "fs/callers/producers.h"

/* The id of a draft for draft_redirect() is that of its key, with this bit. */
#define DRAFT_INHERITED (UINT64_C(1) << 55)

/* The whole struct is a hash table key, including its unused bytes. */
struct draft_name {
	uint32_t queue;
	char name[RING_NAME_MAX + 1];
};

struct draft {
	struct tree *tree;
	uint64_t id;
	struct draft_name path;
	/* The open file, whose text is the note, or NULL after the final close. */
	struct handle *handle;
	uid_t uid;
	gid_t gid;
	pid_t tid; /* of its creator */
	struct producers producers;
	struct attributes attributes; /* not sent to the ring yet */

	uint64_t key_id;      /* 0: the ring has no key yet */
	uint64_t first_token; /* see ring_key_first_token() */
	uint64_t n_producers; /* see estimate_producers() */
	bool is_scanned;      /* see find_scanned_draft() */
	/* The note is not yet known to be complete (RING_FLAG_PARTIAL). */
	bool is_partial;
	/* The file is probably one of a series: when it was first sent, a
	 * background operation was pending, typically the offer of the previous
	 * file's key. */
	bool is_in_series;
	bool is_dirty;		/* the note or is_partial was not sent yet */
	bool is_close_deferred; /* a close has left a parked note in place */
	/* The last request that carried data was interrupted. */
	bool is_torn;
	/* If not 0, later calls fail with this error and the key is withdrawn. */
	int error;

	bool is_in_flight;	/* a ring request is pending */
	struct waiter *sent;	/* waiters for the pending request */
	struct waiter *waiting; /* waiters for the next request */
	struct ring_op ops[2];
	struct ring_request request;
	UT_hash_handle hh, by_name;
};

struct drafts {
	struct draft *by_id;
	struct draft *by_name; /* only those that are open and have no error */
	size_t n_in_flight;    /* drafts with a pending request */
	uint64_t n_files;      /* sent so far */
	struct buf closing;    /* a struct closer for each gathered close */
	uint64_t inspect_ms;   /* when to inspect those closes */
};

static inline struct drafts *drafts_of(const struct tree *t)
{
	return t->data[TREE_DRAFT];
}

struct draft_name draft_name_of(uint32_t queue, const char *name);

/* Return the draft with this id, or NULL. */
struct draft *draft_find(const struct tree *t, uint64_t id);

/* Add an empty draft as the data of h. It has the id of h. */
struct draft *draft_add(struct tree *t, struct handle *h, uint32_t queue,
			const char *name);

/* Give d, which has no error yet, this one, and free its name. 0 changes nothing. */
void draft_set_failed(struct draft *d, int error);

/* Callbacks for struct files. */
void draft_save(struct tree *t, const struct handle *h, struct buf *out);
void draft_load(struct tree *t, struct handle *h, struct bytes_in *in);

#endif
