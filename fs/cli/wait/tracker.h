/* SPDX-License-Identifier: MIT */
/* Tracks tasks through a watch in ctl (ringfs-ctl.5), and shows progress on a
 * terminal. This file does the I/O, and outcomes.h makes the decisions.
 *
 * The daemon reports keys as they end. If reports may have been missed, as
 * after a restart, the tracker queries every unfinished task. A subcommand
 * therefore needs no state in the daemon, and survives its restart. */
#ifndef FS_CLI_WAIT_TRACKER_H
#define FS_CLI_WAIT_TRACKER_H

#include <poll.h>

#include "fs/cli/wait/outcomes.h"
#include "fs/cli/progress.h"
#include "fs/cli/channel.h"
#include "fs/cli/verb.h"

#define TRACKER_MORE_MAX 4 /* descriptors that a verb adds to a wait */

struct tracker {
	struct cli *c;
	struct tasks tasks;
	struct queue_counts counts;
	struct outcomes outcomes;
	int status; /* exit status of a reported fatal error, or 0 */
	unsigned n_connections; /* one for each daemon, so far */
	bool has_terminal;	/* stderr is a terminal */
	bool is_mid_line;	/* other output ended in the middle of a line */

	/* Private to tracker.c. */
	struct channel channel;
	bool is_connected;
	uint64_t again_ms; /* after an error, nothing is tried before then */
	uint64_t gone_ms;  /* when the daemon went away; 0: it is running */
	int said_rc;	   /* the error that was reported last */
	bool was_full;	   /* the last ENOSPC was that of a disk */
	struct progress progress;
	uint64_t draw_ms; /* when the progress is drawn next */
	bool is_drawn;
};

void tracker_init(struct tracker *t, struct cli *c);
void tracker_finish(struct tracker *t);

/* Add a task for each of n items, as TASK_UNKNOWN. */
void tracker_add(struct tracker *t, char *const *items, size_t n);

/* The same for each key in keys/. 0 or a negative errno. */
int tracker_add_unfinished(struct tracker *t);

/* Ask about tasks, and wait until the daemon reports something, one of n more
 * descriptors is ready, or due_ms has come. Tasks are moved to TASK_PENDING and
 * TASK_ENDED. */
void tracker_wait(struct tracker *t, struct pollfd *more, size_t n,
		  uint64_t due_ms);

/* Wait until all tasks have ended, and return whether they have. It gives up at
 * end_ms, or when t->status is set. */
bool tracker_await(struct tracker *t, uint64_t end_ms);

/* Wait until the daemon has answered for each task, which takes long if there are
 * many. It gives up at the first error. */
void tracker_await_answers(struct tracker *t);

/* Query all pending tasks, so that their state is current once the replies
 * arrive. */
void tracker_ask_again(struct tracker *t);

/* Return whether the daemon is there, and no recent error says to pause. */
bool tracker_may_act(const struct tracker *t);

/* Handle the error rc from the mount. Pauses if the error is temporary, and
 * sets t->status otherwise. -EINTR pauses without a message. */
void tracker_fail(struct tracker *t, int rc);

/* Return the number of tasks that have not ended. */
size_t tracker_left(const struct tracker *t);

/* Draw the progress, if that is due. tracker_wait() does so, too. */
void tracker_show(struct tracker *t, uint64_t now_ms);

/* Erase the progress, before something else is printed. */
void tracker_hide(struct tracker *t);

/* Make room for a message on the terminal, and return its prefix. */
const char *tracker_begin_message(struct tracker *t);

/* Print a line for each task that has failed; on a terminal also how to look at
 * them, and how to retry them. Returns the exit status: 0 if all have provably
 * succeeded, else 1. */
int tracker_sum_up(struct tracker *t);

#endif
