/* SPDX-License-Identifier: MIT */
/* Additions to the C library: the order of two numbers, a binary search, strings
 * that cannot fail, complete writes, randomness, priority, and the two clocks. */
#ifndef GOSSIP_BASE_UTIL_H
#define GOSSIP_BASE_UTIL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gossip/base/mem.h"

static inline uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t most(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

/* Compare two uint64_t for qsort() and bsearch(). */
static inline int compare_u64(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

/* Find the first index below n at which is_before is false, or n. It must be
 * true up to some index, and false from there on. */
static inline size_t lower_bound(size_t n,
				 bool (*is_before)(const void *data, size_t i,
						   const void *key),
				 const void *data, const void *key)
{
	size_t low = 0;

	while (low < n) {
		size_t middle = low + (n - low) / 2;

		if (is_before(data, middle, key))
			low = middle + 1;
		else
			n = middle;
	}
	return low;
}

char *xstrdup(const char *s);
/* Like asprintf(); free() releases the result. */
char *xasprintf(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* A large file is flushed whenever so much was written to it. A disk serves the
 * flushes of all files in turn, so a large one would hold up the log. */
#define FLUSH_BYTES (2u << 20)

/* Write all n bytes to fd. 0 or a negative errno. */
int write_all(int fd, const char *bytes, size_t n);

/* Fill bytes with n unpredictable bytes, at most 256. */
void random_fill(void *bytes, size_t n);

/* Set the nice value of this thread, and of those that it starts later, if that
 * is permitted. The scheduler may first divide the time among sessions (sched(7),
 * autogroup), so a session's leader sets the value of its session, too. */
void set_priority(int nice);

/* CLOCK_BOOTTIME, which continues while the machine is suspended. */
uint64_t boot_us(void);
uint64_t boot_ms(void);
/* The wall clock, in microseconds since the epoch. It may jump. */
uint64_t wall_us(void);

/* Join words into "'a', 'b' or 'c'", for use in a sentence.
 * free() releases it. */
char *xlist(char *const *words, size_t n);

/* Bytes for a sentence that says why something was refused, NUL included. */
#define GOSSIP_ERRMSG_SIZE 512

/* Format the sentence into errmsg, and return rc. */
int gossip_refuse(char errmsg[GOSSIP_ERRMSG_SIZE], int rc, const char *format,
		  ...) __attribute__((format(printf, 3, 4)));

#endif
