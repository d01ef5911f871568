/* SPDX-License-Identifier: MIT */
/* What it means to remove the file of a key (ringfs-tree.5). This core does no I/O. */
#ifndef FS_KEYS_UNLINK_CORE_H
#define FS_KEYS_UNLINK_CORE_H

#include "ring/queues.h"

struct unlink_facts {
	const struct ring_key *key;
	const struct ring_queue *queue; /* of key; may be NULL */
	enum ring_view view;		/* of the file's directory */
	bool is_shown;			/* the ring has key in that view */
	bool has_worker_left; /* its worker has ended, and key is yet to be given back */
	bool has_lost; /* the caller is part of a worker that has lost this name */
	bool is_stranger; /* the caller may not report for its worker (reporter.h) */
};

enum unlink_meaning {
	UNLINK_FINISH, /* the key has succeeded, or is forgotten if it was done */
	UNLINK_INTERRUPT, /* it has succeeded, and that stops its command */
	UNLINK_DISCARD, /* it is dropped, as the ring can tell from its state */
	UNLINK_ABORT,	/* it is dropped, but only a forced finish says so */
	UNLINK_PROTECTED, /* the policy `protect` forbids it */
	UNLINK_FOREIGN, /* it would report the success of somebody else's job */
	UNLINK_OUTDATED, /* likewise, and it may not replace the note either */
};

enum unlink_meaning unlink_core_decide(const struct unlink_facts *f);

#endif
