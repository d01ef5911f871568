/* SPDX-License-Identifier: MIT */
/* Lines: separate connections between two members, for long conversations of
 * the layer above. A line carries messages both ways, in order, and is as
 * fast as its slower end: when the receiver pauses, the sender soon finds no
 * room. All lines together take only a small part of each turn of the loop,
 * whatever they carry.
 *
 * One end dials (gossip_dial); the other decides whether to accept
 * (on_dialled). Each end gets its line's callbacks until either of
 * them hangs up.
 *
 * Thread: the loop. */
#ifndef GOSSIP_LINE_H
#define GOSSIP_LINE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Maximum length of one message in bytes: one for its kind, and as much data as
 * a pipe holds. */
#define GOSSIP_LINE_MAX (1 + (64u << 10))

/* Embed this in the caller's own struct. It must not move until the
 * line is hung up. */
struct gossip_line {
	/* A message arrived; bytes are borrowed. A few may still arrive
	 * after a pause. on_room follows when all that have arrived
	 * together were heard. */
	void (*on_heard)(struct gossip_line *line, const uint8_t *bytes,
			 size_t len);
	/* Send what there is to send, while there is gossip_line_room().
	 * Called when the line is established, after on_heard, when there is
	 * room again, and from gossip_line_want(). */
	void (*on_room)(struct gossip_line *line);
	/* The last callback, never from inside a call: the line was
	 * not accepted (-ECONNREFUSED, -ETIMEDOUT, ...), or the
	 * other end is gone. */
	void (*on_hung_up)(struct gossip_line *line, int rc);

	void *conn; /* private to gossip/net; NULL: there is no line */
};

/* Announce that there is something to send: on_room is called now, or when
 * there is room. */
void gossip_line_want(struct gossip_line *line);

/* Get the number of bytes that should be sent now; call both from on_room only.
 * One message may exceed that number. */
size_t gossip_line_room(const struct gossip_line *line);
void gossip_line_say(struct gossip_line *line, const void *bytes, size_t len);

/* True if the system has accepted all that was said, so that it will arrive even
 * if the line is hung up now. */
bool gossip_line_is_sent(const struct gossip_line *line);

/* True if the line was dialled under keys that have changed since. It
 * will soon be cut. */
bool gossip_line_is_former(const struct gossip_line *line);

/* Stop receiving (on), or go on. */
void gossip_line_pause(struct gossip_line *line, bool on);

/* Close the line. No callback comes any more, and data in transit is lost. Does
 * nothing if there is no line. */
void gossip_line_hang_up(struct gossip_line *line);

#endif
