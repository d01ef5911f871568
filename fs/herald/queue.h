/* SPDX-License-Identifier: MIT */
/* The queue of announcements that the herald owes: records per directory, in
 * order.
 *
 *        post                next                done, errno 0
 *   ----------> WAITING -----------> SENT ------------------------> gone
 *                  ^                  |  \                           ^
 *                  | settle, or errno |   granted -> GRANTED --------+
 *                  +------------------+                  done or settle
 *
 * At most one record of a name is in flight. Younger records of that name wait,
 * and so does everything behind them in the directory, so that order is kept.
 * At most two records of a name wait, DELETE and then CREATE (and before them
 * the one that was in flight when a child died), so memory is bounded by the
 * number of names.
 *
 * A record is blocked if its operation cannot reach the daemon, for example because
 * its directory is mounted read-only. The records of that name are then postponed,
 * so that they are not lost, and do not hold up those of other names.
 *
 * The queue knows nothing of the child, sockets or clocks. Thread: the loop. */
#ifndef FS_HERALD_QUEUE_H
#define FS_HERALD_QUEUE_H

#include "fs/herald/herald.h"

/* A best-effort directory keeps at most this many waiting records. */
#define HERALD_BEST_EFFORT_MAX 65536

/* A record is given up after this many failures. */
#define HERALD_TRIES 3

/* uthash moves all records of a table when that grows. So the names of a directory
 * are spread over several. */
#define HERALD_TABLES 64

/* herald_queue_sweep() looks at so many records. */
#define HERALD_SWEEP_MAX 2048

struct herald_record;
struct herald_tombstone;

struct herald_queue {
	struct herald_queue_dir {
		/* Hashes of the oldest record of each name. */
		struct herald_record *names[HERALD_TABLES];
		struct herald_record *waiting; /* both lists: in order of seq */
		struct herald_record *flight;  /* in the order of sending */
		/* Of flight, or NULL: the one after the last that was granted.
		 * The child asks in this order, so the hash is rarely used. */
		struct herald_record *turn;
		/* The removed queues, and the next of waiting that may be theirs. */
		struct herald_tombstone *tombstones;
		struct herald_record *sweep;
		/* WAITING too, but not counted in n_waiting. */
		struct herald_record *postponed;
		size_t n_waiting, n_flight, n_blocked;
	} dirs[HERALD_DIRS];
	size_t best_effort; /* bit set of directories */
	size_t delayed;	    /* bit set; see herald_queue_ripen() */
	uint64_t last_seq;
	/* Delayed records up to seq ripe may go now; those up to ripening at
	 * the next tick. */
	uint64_t ripe, ripening;
	size_t n_waiting, n_flight; /* in all directories */
	uint64_t announced, dropped, failed;
};

void herald_queue_init(struct herald_queue *q, size_t best_effort);
void herald_queue_finish(struct herald_queue *q);

/* These work as herald_post(), herald_expects(), the two cases of
 * herald_settled(), and herald_forget(). */
void herald_queue_post(struct herald_queue *q, unsigned dir, const char *name,
		       enum herald_what what);
bool herald_queue_expects(const struct herald_queue *q, unsigned dir,
			  const char *name, enum herald_what what);
void herald_queue_granted(struct herald_queue *q, unsigned dir,
			  const char *name, enum herald_what what);
void herald_queue_refused(struct herald_queue *q, unsigned dir,
			  const char *name, enum herald_what what);
void herald_queue_forget(struct herald_queue *q, unsigned dir,
			 const char *name);

/* This works as herald_is_modifying(). */
bool herald_queue_is_modifying(const struct herald_queue *q, unsigned dir);

/* These work as herald_owes_delete() and herald_each_delete(). */
bool herald_queue_owes_delete(const struct herald_queue *q, unsigned dir,
			      const char *name);
void herald_queue_each_delete(const struct herald_queue *q, unsigned dir,
			      herald_name_cb cb, void *data);

/* Record that watchers know name before its latest record, for herald_repeat(). */
void herald_queue_set_known(struct herald_queue *q, unsigned dir,
			    const char *name);

/* This works as herald_forget_queue(). The records may be millions, so they only
 * become void. Call herald_queue_sweep() until it returns false: it frees them,
 * and until then they hold up the others. */
void herald_queue_forget_below(struct herald_queue *q, unsigned dir,
			       const char *queue);
bool herald_queue_sweep(struct herald_queue *q);

struct herald_item {
	uint64_t seq;
	const char *name; /* borrowed until the record is done */
	size_t len;
	enum herald_what what;
};

/* Mark the next record of dir as sent, and fill item with it. Returns false if
 * there is none, if it has to wait for an older record of its name, or if the
 * window is full. */
bool herald_queue_next(struct herald_queue *q, unsigned dir,
		       struct herald_item *item);

/* Advance the delayed directories by one tick: records that were posted before
 * the previous tick may go now. Returns false if no further tick is needed. */
bool herald_queue_ripen(struct herald_queue *q);

/* Fill the empty packet out with as many records as may go and fit. Returns
 * false, and leaves it empty, if there are none.
 *
 * All directories share the daemon's time. So the best-effort directories wait
 * while the window of another one is full: somebody may wait for an offer in
 * recover/, and the same batch is also announced in keys/. */
struct herald_packet;
bool herald_queue_fill(struct herald_queue *q, struct herald_packet *out);

/* Handle the child's report for the record seq: error is 0 or a positive errno.
 * Errors that mean that the mount is gone (ENOTCONN, ECONNABORTED) do not count
 * as a failure of the record.
 *
 * 0, or -EPROTO: this is not the record that has to be reported next. */
int herald_queue_done(struct herald_queue *q, unsigned dir, uint64_t seq,
		      int error);

/* Return whether a record that was blocked is still owed. */
bool herald_queue_is_blocked(const struct herald_queue *q);

/* Let the postponed records be tried again. */
void herald_queue_resume(struct herald_queue *q);

/* Append all records to out, for the process that takes over; and read them
 * into an empty queue. Malformed bytes set in->bad. */
struct buf;
struct bytes_in;
void herald_queue_save(const struct herald_queue *q, struct buf *out);
void herald_queue_load(struct herald_queue *q, struct bytes_in *in);

/* Handle the death of the child: records in flight count as announced if they
 * were granted, else they wait again. */
void herald_queue_settle(struct herald_queue *q);

#endif
