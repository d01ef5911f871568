/* SPDX-License-Identifier: MIT */
/* The time slots of `once --every`. They are counted from the epoch in UTC, so
 * all machines agree on them. The item of a slot's key has its job, its
 * beginning and its length:
 *
 *   sync@2027-01-05T03:05Z_5m    report@2027-01-05_1d
 *
 * So the names alone say which slots were missed. Pure, but for the time zone. */
#ifndef FS_TEXT_SLOT_H
#define FS_TEXT_SLOT_H

#include <stdbool.h>
#include <stdint.h>

#define SLOT_EVERY_MAX_S (366 * 86400)
#define SLOT_TEXT_SIZE	 24 /* for the beginning, NUL included */
#define SLOT_SUFFIX_MAX	 32 /* bytes that a slot adds to its job's name */

struct slot {
	uint64_t begin_s, every_s;
};

/* Get the slot that contains now_s. */
static inline struct slot slot_at(uint64_t now_s, uint64_t every_s)
{
	return (struct slot){now_s - now_s % every_s, every_s};
}

/* Get the slot of a caller at now_s. cron follows the local clock, so during
 * daylight saving time it starts a line earlier in UTC, maybe in the slot before.
 * For slots of more than an hour that shift is added again. */
struct slot slot_of_caller(uint64_t now_s, uint64_t every_s);

static inline uint64_t slot_end_s(struct slot s)
{
	return s.begin_s + s.every_s;
}

/* Write the beginning of s, as exactly as its length requires. */
void slot_format(struct slot s, char out[SLOT_TEXT_SIZE]);

/* Make the item of the slot s of job. free() releases it. */
char *slot_item(const char *job, struct slot s);

/* Make the item of the key which says that job has ended for good with the slot s.
 * free() releases it. */
char *slot_retirement(const char *job, struct slot s);

/* Return whether name is that of the key of a slot of job, and get the slot. */
bool slot_parse(const char *job, const char *name, struct slot *out);

#endif
