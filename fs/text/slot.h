/* SPDX-License-Identifier: MIT */
/* The time slots of `once --every`. They are counted from the epoch in UTC, so
 * all machines agree on them. The item of a slot's key has its job, its
 * beginning and its length:
 *
 *   sync@2027-01-05T03:05Z_5m    report@2027-01-05_1d
 *
 * So the names alone show which slots were missed. These functions depend only
 * on their arguments and the time zone. */
#ifndef FS_TEXT_SLOT_H
#define FS_TEXT_SLOT_H

#include <stdint.h>

#define SLOT_EVERY_MAX_S (366 * 86400)
#define SLOT_TEXT_SIZE	 24 /* buffer size for slot_format() */
#define SLOT_SUFFIX_MAX	 32 /* bytes that a slot adds to its job's name */
#define SLOT_RETIRED	 "+end"

struct slot {
	uint64_t begin_s, every_s;
};

/* Get the slot that contains now_s. */
static inline struct slot slot_at(uint64_t now_s, uint64_t every_s)
{
	return (struct slot){now_s - now_s % every_s, every_s};
}

/* Return the slot for a caller that starts at now_s. cron uses local time, so
 * during daylight saving time a job starts earlier in UTC, possibly in the
 * previous slot. This shift is compensated for slots longer than an hour. */
struct slot slot_of_caller(uint64_t now_s, uint64_t every_s);

/* Return whether a run created at created_s belongs to an earlier scheduled
 * start than the one at now_s. This matters if slot_of_caller() differs from
 * slot_at(). Callers in other time zones use slot_at() at that moment, and this
 * caller must share their slot, unless an earlier start has used it. */
bool slot_is_used_up(uint64_t now_s, uint64_t every_s, uint64_t created_s);

static inline uint64_t slot_end_s(struct slot s)
{
	return s.begin_s + s.every_s;
}

/* Return the time by which a job's runs are ordered: when the run of s was
 * created, limited to s. Runs of one period are then in the order of their
 * slots. The first run of a longer period follows the old ones, although its
 * slot began before theirs. */
static inline uint64_t slot_run_time_s(struct slot s, uint64_t created_s)
{
	if (created_s < s.begin_s)
		return s.begin_s;
	return created_s < slot_end_s(s) ? created_s : slot_end_s(s) - 1;
}

/* Return the `retain` time of a run. patience_s is how long the job may go
 * without a run before slots count as missed. A run is kept for its slot, that
 * time and one more slot, so that a miss can be detected. This also records
 * patience_s, in a field that all releases store. */
static inline uint64_t slot_retain_s(struct slot s, uint64_t patience_s)
{
	return 2 * s.every_s + patience_s;
}

/* The inverse of slot_retain_s(). */
static inline uint64_t slot_patience_s(struct slot s, uint64_t retain_s)
{
	return retain_s > 2 * s.every_s ? retain_s - 2 * s.every_s : 0;
}

/* Return the first slot that counts as missed if no run follows that of s. */
static inline struct slot slot_next_due(struct slot s, uint64_t patience_s)
{
	return slot_at(slot_end_s(s) + patience_s, s.every_s);
}

/* Return whether s is so far after now_s that only a caller with a wrong clock
 * can have used it. The next slot does not count, because slot_of_caller() may
 * choose it. */
static inline bool slot_is_future(struct slot s, uint64_t now_s)
{
	return s.begin_s > now_s + s.every_s;
}

/* Format the start time of s, with the precision that the slot's length
 * requires. */
void slot_format(struct slot s, char out[SLOT_TEXT_SIZE]);

/* Make the item of the slot s of job. free() releases it. */
char *slot_item(const char *job, struct slot s);

/* Return the item that marks job as retired after slot s. free() releases
 * it. */
char *slot_retirement(const char *job, struct slot s);

/* If name is the key of one of job's slots, set *out and return true. */
bool slot_parse(const char *job, const char *name, struct slot *out);

#endif
