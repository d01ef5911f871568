/* SPDX-License-Identifier: MIT */
/* Conversations: a request travels to a handler, and the answer travels back.
 *
 * A conversation has two sides. Each reads what the other has written, in
 * order, and then how it ended:
 *
 *   the other side said: complete   end of file
 *   the handler has failed          EIO, after what it had written
 *   the other side is gone          ECONNRESET at once, whatever was under way:
 *                                   half a request never counts as a whole one
 *
 * A request is queued at the desk of its command. Handlers wait at the desk,
 * and get one request each:
 *
 *   begin -> ask -> waits -> a handler has it -> it looks: begun -> both leave
 *                     ^             |
 *                     `-------------' it leaves without looking: nothing has
 *                                     begun, and the next handler gets it
 *
 * So we never cause a request to be handled twice, unless its handler has
 * declared it repeatable: then it is repeated if the handler is killed before
 * it has answered. The memory per conversation is limited to TALK_ROOM bytes in
 * each direction (but see talk_stall()), and a queue to TALK_QUEUE requests. The
 * requests of each user, and of each other node, take turns. A command counts
 * as served while a handler waits at its desk or handles one of its requests,
 * and for TALK_PAUSE_MS after that, because a single worker is away between two
 * requests.
 *
 * If the two sides are on different nodes, each node has a conversation of its
 * own, and the line between them acts as the handler of one and the asker of
 * the other (client.c, server.c). The handling node holds such a request
 * back until the asking node has allowed it to begin. So the asking node knows
 * whether the request may be repeated when the other node dies.
 *
 * This code knows nothing of files and sockets. It asks its router where a key
 * is, and reads the clock only when it loads a saved state. Thread: the loop. */
#ifndef FS_RPC_TALK_H
#define FS_RPC_TALK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* In bytes, for each direction. A longer write must wait until it is alone. */
#define TALK_ROOM     (256 << 10)
#define TALK_QUEUE    4096 /* more than the users of a node can send: quota.h */
#define TALK_PAUSE_MS 2000
#define TALK_STALL_MS 2000

/* For the answer to a stalled asker. It exceeds what a connection usually buffers, so
 * that an answer is not discarded merely because its handler pauses. */
#define TALK_LARGE_ROOM	 (16 << 20)
#define TALK_LARGE_TOTAL (128 << 20) /* for all such answers */

enum talk_side {
	TALK_ASKER,
	TALK_HANDLER,
};

struct talk;
struct talk_desk;
struct talks;

struct talk_topic {
	const char *cmd, *key;
	const char *from; /* name of the asking node */
	/* The asking user; for requests of other nodes: the mount's owner. */
	uint32_t uid;
};

/* One side of a conversation. Embed it in your own struct, zero it, and keep it
 * in place until talk_leave(). */
struct talk_end {
	struct talk *talk; /* NULL: none yet, or none any more */
	void (*on_news)(struct talk_end *e); /* used with talks_next() */

	/* Private to talk.c and talk_passed.c. */
	enum talk_side side;
	struct talk_desk *desk; /* of a handler */
	bool sits, has_news;
	struct talk_end *prev, *next;		/* at the desk */
	struct talk_end *prev_news, *next_news; /* in talks */
};

/* Make the set of all conversations. on_over is called when a conversation uses
 * no memory any more, which may be long after the asker has left. data is
 * borrowed. */
struct talks *talks_create(void (*on_over)(void *data,
					   const struct talk_topic *topic),
			   void *data);

/* What a node does with requests whose keys move. Each function gets the data of
 * talks_create(). */
struct talks_router {
	/* Return whether requests for key are routed to this node now. */
	bool (*is_local)(void *data, const char *key);
	/* Return whether key is finished, and no node gets its requests instead. */
	bool (*is_finished)(void *data, const char *key);
	/* Return whether this node knows that no node holds key. */
	bool (*is_unheld)(void *data, const char *key);
	/* Take over the request with talk_attend(), and send it later. asker is
	 * only valid during the call. */
	void (*forward)(void *data, struct talk_end *asker);
	/* A one-way request has failed with rc before a handler accepted it. */
	void (*on_lost)(void *data, const struct talk_topic *topic, int rc);
};

/* Check the route of each request when a handler would get it. router is
 * borrowed. Without one, all keys are local. */
void talks_set_router(struct talks *ts, const struct talks_router *router);

/* Release ts (accepts NULL). All sides must have left. */
void talks_destroy(struct talks *ts);

/* While keys is set, hand out only requests to this member by name, because
 * this node may not answer for its keys. While all is set, hand out none. */
void talks_hold(struct talks *ts, bool keys, bool all);

/* Refuse requests for commands that are no longer served, and begin stalls. Returns
 * when the next call is due; UINT64_MAX: never. */
uint64_t talks_tick(struct talks *ts, uint64_t now_ms);

/* Return the next side with news: operations that were impossible may be
 * possible now. NULL: there are no more. */
struct talk_end *talks_next(struct talks *ts);

/* ---- Takeover by another process ---- */

/* Append all conversations of this node to out. id_of() returns a number above
 * 0 for an end that is an open file, and 0 for a line to another node. A
 * request that another node has made is left out: that node repeats it. So is
 * the line by which a request waits at another node: it is sent there again.
 *
 * The format of out is fixed, so what talk_fall_back() needs goes to routes. */
struct buf;
struct bytes_in;
void talks_save(const struct talks *ts, uint64_t (*id_of)(struct talk_end *e),
		struct buf *out, struct buf *routes);

struct talks_loading {
	/* Called for each conversation, as on_over() is when it ends. */
	void (*take)(void *data, const struct talk_topic *topic);
	/* Return the end with that number. */
	struct talk_end *(*end_of)(void *data, uint64_t id);
	void *data;
};
/* Make the saved conversations again. ts must have a router. */
void talks_load(struct talks *ts, struct bytes_in *in,
		const struct talks_loading *loading);
/* Call this next, with the routes of talks_save(). */
void talks_load_routes(struct talks *ts, struct bytes_in routes);

/* ---- The asking side ---- */

/* Begin a conversation with e as the asker. topic is copied. e may write from
 * now on. */
void talk_begin(struct talks *ts, struct talk_end *e,
		const struct talk_topic *topic);

/* Queue the request for a handler. 0; -EOPNOTSUPP: cmd is not served; -EBUSY:
 * too many requests wait; -EREMOTE: it is held back, and its key is not local. */
int talk_ask(struct talk_end *e, uint64_t now_ms);

/* Return whether the request was queued, here or on another node. 0; -EAGAIN:
 * not known yet, wait for news; or the error with which it was refused. Another
 * node says so only if the asker wants to know it. */
void talk_want_placed(struct talk_end *e);
bool talk_wants_placed(const struct talk_end *e);
int talk_is_placed(const struct talk_end *e);

/* Declare that e waits to write, and cannot read. If that lasts for TALK_STALL_MS, the
 * two sides may be waiting for each other. The answer may then grow to TALK_LARGE_ROOM,
 * and is discarded if it still does not fit. If e reads it later after all, it gets
 * -ECONNRESET. A write ends the stall. */
void talk_stall(struct talk_end *e, uint64_t now_ms);
void talk_end_stall(struct talk_end *e);

/* Call this before talk_ask(): no handler gets the request before
 * talk_let_go(). */
void talk_hold_back(struct talk_end *e);
void talk_let_go(struct talk_end *e);
bool talk_is_held_back(const struct talk_end *e);
/* Return whether a handler would get the request now. */
bool talk_is_called(const struct talk_end *e);

/* ---- The answering side ---- */

/* Wait at the desk of cmd, which is copied, until e->talk is set. */
void talk_sit(struct talks *ts, struct talk_end *e, const char *cmd);

/* Return whether a request has arrived and is not held back. */
bool talk_has_come(const struct talk_end *e);

/* Handle asker's request directly, without a desk. */
void talk_attend(struct talk_end *e, struct talk_end *asker);
/* Report that the request was queued on another node. */
void talk_place(struct talk_end *e);
/* Leave the request to the desk of this node after all. If that refuses it, the
 * asker is told. */
void talk_pass(struct talk_end *e, uint64_t now_ms);
/* Call this if no handler of another node gets the request. A one-way request that
 * came from the desk of this node returns to it, if this node held its key at first,
 * or no node holds it now. Returns whether it did; then e has left. */
bool talk_fall_back(struct talk_end *e, uint64_t now_ms);

/* The handler learns the request now, so it has begun. */
void talk_look(struct talk_end *e);

/* Allow the request to be handled twice. */
void talk_repeat(struct talk_end *e);
bool talk_is_repeatable(const struct talk_end *e);
/* If that is allowed, and the whole request is still stored, let e read it from
 * the beginning. */
bool talk_rewind(struct talk_end *e);

/* Return whether the request is complete, and so short that it stays stored
 * while e reads it. */
bool talk_is_short(const struct talk_end *e);
/* While on is set, keep what e reads of a request of any length. It counts
 * towards TALK_ROOM, so the asker may have to wait. */
void talk_pin(struct talk_end *e, bool on);
/* Let e read the request from the beginning, because it was not begun after all.
 * Returns false if the beginning is no longer stored: the request must fail. */
bool talk_unread(struct talk_end *e);

/* Return the topic of the conversation; borrowed until e leaves. */
const struct talk_topic *talk_topic(const struct talk_end *e);

/* ---- Both sides, while e->talk is set ---- */

/* Return whether n bytes can be written, or refused, now. If not, wait for
 * news. */
bool talk_may_write(const struct talk_end *e, size_t n);

/* Write n bytes; talk_may_write() must have allowed it. 0, even if the other
 * side ignores the rest; -EPIPE: e has ended its output, or the other side has
 * read enough; -ECONNRESET: the other side is gone; or the error with which the
 * request was refused. */
int talk_write(struct talk_end *e, const char *bytes, size_t n);

/* Get what can be read. *bytes is borrowed until talk_take().
 *
 * 0            *n bytes; if *n is 0: the end, and the message is complete
 * -EAGAIN      nothing yet: wait for news
 * -EIO, -ECONNRESET, or the error with which a request was refused */
int talk_read(const struct talk_end *e, const char **bytes, size_t *n);
void talk_take(struct talk_end *e, size_t n);

/* Return whether the other side has stopped reading. Then *rc is the code with
 * which it left. */
bool talk_is_alone(const struct talk_end *e, int *rc);

/* Declare the output of e complete. */
void talk_finish(struct talk_end *e);

/* End the participation of e, at its desk or in its conversation. rc 0: its
 * output is complete, and it wants to read no more; -EIO: it has failed;
 * -ECONNRESET: it was interrupted. */
void talk_leave(struct talk_end *e, int rc, uint64_t now_ms);

#endif
