/* SPDX-License-Identifier: MIT */
/* The state of conversations, shared by talk.c, which changes it, and talk_passed.c,
 * which saves and loads it in an upgrade. */
#ifndef FS_RPC_TALK_IMPL_H
#define FS_RPC_TALK_IMPL_H

#include "fs/rpc/pipe.h"
#include "fs/rpc/talk.h"
#include "gossip/base/hash.h"

struct talk {
	struct talks *all;
	struct talk_topic topic;
	struct talk_end *ends[2];
	struct pipe to[2]; /* the input of each side */
	bool has_begun, has_answered, is_placed, is_held_back, is_repeatable;
	bool wants_placed;
	bool is_stalled;		    /* see talk_stall() */
	uint64_t stall_ms;		    /* when that begins; 0: never */
	bool was_rerouted, has_fallen_back; /* see talk_fall_back() */
	bool is_for_own_key; /* its caller's node held the key when it asked */
	unsigned n_given;

	/* The following is used while it waits at a desk. */
	struct talk_desk *desk; /* NULL: it does not wait */
	uint64_t round;
	struct talk *prev, *next;

	struct talk *prev_of_all, *next_of_all;
};

/* A command that is served. */
struct talk_desk {
	char *cmd;
	struct talk_end *seats; /* handlers that wait for a request */
	size_t n_handlers;	/* these, and those with a request */
	uint64_t until_ms;	/* kept until then without handlers */
	struct talk *queue;	/* requests that wait, by round */
	size_t n_queue;
	uint64_t round; /* round of the last request handed out */
	UT_hash_handle hh;
};

struct talks {
	struct talk_desk *desks;
	struct talk_end *news;
	struct talk *talks;	    /* all conversations, oldest first */
	bool holds_keys, holds_all; /* see talks_hold() */
	uint64_t stall_ms;	    /* no stall begins earlier */
	const struct talks_router *router;
	void (*on_over)(void *data, const struct talk_topic *topic);
	void *data;
};

/* Return the desk of cmd, which is made if there is none. */
struct talk_desk *talk_desk_make(struct talks *ts, const char *cmd);

/* Queue t. Users take turns: a user's next request is placed one round later. */
void talk_queue(struct talk_desk *desk, struct talk *t);

/* Give t to the router, which sends it to another node. */
void talk_forward(struct talk *t);

#endif
