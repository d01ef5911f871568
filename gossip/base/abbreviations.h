/* SPDX-License-Identifier: MIT */
/* Abbreviations of long options that keep their meaning, although a later option
 * begins with the same letters. */
#ifndef GOSSIP_BASE_ABBREVIATIONS_H
#define GOSSIP_BASE_ABBREVIATIONS_H

#include <assert.h>
#include <getopt.h>
#include <stddef.h>

#define ABBREVIATIONS_MAX  32 /* of all options of one command */
#define ABBREVIATIONS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* Let each of names, which may be NULL, stand for the last of the n options in
 * longs: getopt_long() prefers a name that matches exactly. longs has room for
 * cap options. Returns their new number. */
static inline size_t abbreviations_add(struct option *longs, size_t n,
				       size_t cap, const char *const *names)
{
	for (; names != NULL && *names != NULL; names++, n++) {
		assert(n > 0 && n < cap);
		longs[n] = longs[n - 1];
		longs[n].name = *names;
	}
	(void)cap;
	return n;
}

#endif
