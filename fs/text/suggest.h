/* SPDX-License-Identifier: MIT */
/* Finds the name that a user meant to type. Pure. */
#ifndef FS_TEXT_SUGGEST_H
#define FS_TEXT_SUGGEST_H

#include <stddef.h>

/* Set typed, and leave the rest zero. Both strings are borrowed. */
struct suggestion {
	const char *typed;
	const char *best; /* NULL: no name was close enough */
	size_t n_edits;	  /* edit distance from typed to best */
};

/* Make name the best one if it is closer to the typed word than all earlier names.
 * A word of up to five letters may have one typing error, and a longer one two.
 * Three or more letters may also be the beginning of name. Case is ignored. */
void suggest_consider(struct suggestion *s, const char *name);

#endif
