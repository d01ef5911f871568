/* SPDX-License-Identifier: MIT */
/* Allocation that cannot fail: running out of memory ends the program. Check
 * sizes that come from outside against a limit first. */
#ifndef GOSSIP_BASE_MEM_H
#define GOSSIP_BASE_MEM_H

/* The limits on input assume that a sum of sizes cannot overflow a size_t. */
#if __SIZEOF_POINTER__ < 8
#error "ringfs needs a 64-bit system"
#endif

#include <stdio.h>
#include <stdlib.h>

static inline void *mem_check(void *p)
{
	if (p == NULL) {
		fputs("ringfs: out of memory\n", stderr);
		abort();
	}
	return p;
}

static inline void *xmalloc(size_t size)
{
	return mem_check(malloc(size));
}

static inline void *xcalloc(size_t n, size_t size)
{
	return mem_check(calloc(n, size));
}

static inline void *xrealloc(void *p, size_t size)
{
	return mem_check(realloc(p, size));
}

/* Grow an array of n items of this size to have room for one more. */
static inline void *xgrown(void *base, size_t n, size_t *cap, size_t size)
{
	if (n < *cap)
		return base;
	*cap = *cap ? 2 * *cap : 8;
	return xrealloc(base, *cap * size);
}

#endif
