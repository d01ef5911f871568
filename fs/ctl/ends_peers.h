/* SPDX-License-Identifier: MIT */
/* Carries the requests of fs/ended/wire.h between members. The asking daemon checks the
 * user's permissions, and names only the queues that the user may read. A request changes
 * nothing, so an upgrade saves none. Thread: the loop. */
#ifndef FS_CTL_ENDS_PEERS_H
#define FS_CTL_ENDS_PEERS_H

#include "fs/rpc/builtin.h"

/* One request to another member. Zero it, and keep it in place. */
struct ends_question {
	struct talk_end
		end;	 /* must be first; end.talk is set while it is open */
	struct buf page; /* empty if the member has failed */
};

/* Answer the requests of other members from t->ended, until ends_peers_finish(). */
void ends_peers_init(struct tree *t);
void ends_peers_finish(void);

/* Return a new array of the node indexes of all members. This node is first, and is followed
 * by those that have been up for longest, as they have the fewest gaps. */
uint32_t *ends_peers_list(const struct ring *ring, size_t *n);

/* Ask a node on behalf of the user uid. If it is not alive, q fails at once. */
void ends_peers_ask(struct tree *t, struct ends_question *q, uint32_t node,
		    uid_t uid, const struct buf *request);
/* Close q, and free its page. */
void ends_peers_close(struct ends_question *q);

#endif
