/* SPDX-License-Identifier: MIT */
#include "fs/text/suggest.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#define EDITS_MAX      2
#define SHORT_LEN_MAX  5 /* words up to this length may have only one edit */
#define PREFIX_LEN_MIN 3

static bool is_same_letter(char a, char b)
{
	return tolower((unsigned char)a) == tolower((unsigned char)b);
}

/* Return whether at most n edits turn a into b. An edit inserts, deletes or
 * replaces a letter, or swaps two adjacent ones. */
/* NOLINTNEXTLINE(misc-no-recursion): the depth is at most EDITS_MAX */
static bool is_within_edits(const char *a, const char *b, size_t n)
{
	while (*a != '\0' && is_same_letter(*a, *b)) {
		a++;
		b++;
	}
	if (*a == '\0' || *b == '\0')
		return strlen(a) + strlen(b) <= n;
	if (n == 0)
		return false;
	bool is_swap = is_same_letter(a[0], b[1]) && is_same_letter(a[1], b[0]);

	return is_within_edits(a + 1, b, n - 1) ||
	       is_within_edits(a, b + 1, n - 1) ||
	       is_within_edits(a + 1, b + 1, n - 1) ||
	       (is_swap && is_within_edits(a + 2, b + 2, n - 1));
}

void suggest_consider(struct suggestion *s, const char *name)
{
	size_t len = strlen(s->typed);
	size_t most = len > SHORT_LEN_MAX ? EDITS_MAX : 1;
	size_t n = 0;

	while (n <= most && !is_within_edits(s->typed, name, n))
		n++;
	bool is_close = n <= most || (len >= PREFIX_LEN_MIN &&
				      strncasecmp(s->typed, name, len) == 0);

	if (is_close && (s->best == NULL || n < s->n_edits)) {
		s->best = name;
		s->n_edits = n;
	}
}
