/* SPDX-License-Identifier: MIT */
#include "fs/log/repeats.h"

#include <stdlib.h>
#include <string.h>

#include "gossip/base/util.h"

bool repeats_add(struct repeats *r, uint64_t now_ms, int level,
		 const char *line)
{
	struct repeat *oldest = &r->said[0];

	r->n_lines++;
	for (size_t i = 0; i < REPEATS_MAX; i++) {
		struct repeat *s = &r->said[i];

		if (s->line != NULL && s->level == level &&
		    (s->until_ms > now_ms || s->n > 0) &&
		    strcmp(s->line, line) == 0) {
			s->n++;
			s->n_last = r->n_lines;
			return true;
		}
		if (s->n_last < oldest->n_last)
			oldest = s;
	}
	free(oldest->line); /* if too many lines alternate, its count is lost */
	*oldest = (struct repeat){.line = xstrdup(line),
				  .level = level,
				  .until_ms = now_ms + REPEATS_MS,
				  .n_last = r->n_lines};
	return false;
}

/* Return the index of the repeated line that came first, by its last repetition;
 * REPEATS_MAX: none. */
static size_t first_repeated(const struct repeats *r)
{
	size_t first = REPEATS_MAX;

	for (size_t i = 0; i < REPEATS_MAX; i++)
		if (r->said[i].n > 0 &&
		    (first == REPEATS_MAX ||
		     r->said[i].n_last < r->said[first].n_last))
			first = i;
	return first;
}

bool repeats_take(struct repeats *r, uint64_t now_ms, struct repeat *out)
{
	size_t i = first_repeated(r);

	if (i == REPEATS_MAX || r->said[i].until_ms > now_ms)
		return false;
	*out = r->said[i];
	out->line = xstrdup(out->line);
	r->said[i].n = 0;
	return true;
}

uint64_t repeats_due_ms(const struct repeats *r, uint64_t now_ms)
{
	size_t first = first_repeated(r);
	uint64_t due_ms = UINT64_MAX;

	if (first != REPEATS_MAX)
		return r->said[first].until_ms;
	for (size_t i = 0; i < REPEATS_MAX; i++) /* they may yet be repeated */
		if (r->said[i].until_ms > now_ms &&
		    r->said[i].until_ms < due_ms)
			due_ms = r->said[i].until_ms;
	return due_ms;
}
