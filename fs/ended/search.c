/* SPDX-License-Identifier: MIT */
#include "fs/ended/search.h"

#include <stdlib.h>
#include <xxhash.h>

#include "gossip/base/mem.h"

static uint64_t hash_name(const char *name)
{
	return XXH3_64bits(name, strlen(name));
}

static bool has_name(const struct ended_search *s, const char *name)
{
	if (s->n_names == 1)
		return strcmp(s->names[0], name) == 0;
	uint64_t hash = hash_name(name);
	size_t at = index_begin(&s->by_name, hash);

	for (const char *known; (known = index_next(&s->by_name, hash, &at));)
		if (strcmp(known, name) == 0)
			return true;
	return false;
}

void ended_search_add(struct ended_search *s, char *name)
{
	if (s->n_names > 0 && has_name(s, name)) {
		free(name);
		return;
	}
	s->names = (char **)xgrown((void *)s->names, s->n_names, &s->cap_names,
				   sizeof(*s->names));
	s->names[s->n_names++] = name;
	index_put(&s->by_name, hash_name(name), name);
}

void ended_search_finish(struct ended_search *s)
{
	for (size_t i = 0; i < s->n_names; i++)
		free(s->names[i]);
	free((void *)s->names);
	index_finish(&s->by_name);
}

static bool is_selected(const struct ended_search *s,
			const struct ring_end *end)
{
	return end->queue == s->queue &&
	       end->queue_made_us == s->queue_made_us &&
	       (s->n_names == 0 || has_name(s, end->name));
}

/* A search of the raw bytes is several times as fast as decoding each end. */
static bool may_have_name(const struct ended_search *s, struct bytes_in ends)
{
	return s->n_names != 1 ||
	       memmem(ends.at, bytes_left(&ends), s->names[0],
		      strlen(s->names[0]) + 1) != NULL;
}

void ended_search_block(struct ended_search *s, const struct ended_block *b,
			struct text *out)
{
	bool has_gap =
		s->serial != 0 ? b->serial != s->serial + 1 : b->after_us != 0;

	if (has_gap && b->after_us >= s->since_us)
		s->put_gap(s->wall_us, b->after_us, out);
	struct bytes_in in =
		may_have_name(s, b->ends) ? b->ends : (struct bytes_in){0};

	while (!in.bad && bytes_left(&in) > 0) {
		struct ring_end end;
		struct bytes_in details = ended_get_name(&in, &end);

		if (!details.bad && !is_selected(s, &end))
			continue;
		if (!ended_get_details(details, &end))
			s->put_gap(b->after_us, b->mark.at.wall_us, out);
		else if (end.ended_us >= s->since_us)
			s->put_end(&end, out);
	}
	s->serial = b->serial;
	s->wall_us = b->mark.at.wall_us;
}

void ended_search_end(const struct ended_search *s, uint64_t serial,
		      struct text *out)
{
	if (s->serial != serial)
		s->put_gap(s->wall_us, 0, out);
}
