/* SPDX-License-Identifier: MIT */
/* Finds the configuration, which lists the servers and their roles, at a log index.
 *
 * That is the last configuration entry up to the index or, if there is none,
 * the configuration in the store (rule 45; Ongaro, 4.1). libraft's cached
 * copies can be wrong (libraft 3 and 12). */
#include "ring/log/group_impl.h"

#include <errno.h>

#include "gossip/base/mem.h"

/* ---- At startup ---- */

static const struct wal_entry *
find_last_change_in_wal(const struct wal_found *f, uint64_t index)
{
	for (size_t i = f->n_entries; i-- > 0;)
		if (f->entry[i].type == RAFT_CHANGE &&
		    f->entry[i].index <= index)
			return &f->entry[i];
	return NULL;
}

static int decode_configuration(const void *bytes, size_t len,
				struct raft_configuration *out)
{
	const struct raft_buffer b = {.base = (void *)bytes, .len = len};

	return raft_configuration_decode(&b, out) == 0 ? 0 : -EUCLEAN;
}

/* Read the newest configuration in the log that was found on disk, or else that
 * of the snapshot. Nothing is repaired. */
int group_recover_configuration(const struct group *g,
				struct raft_configuration *out)
{
	const struct wal_entry *e =
		find_last_change_in_wal(&g->found, UINT64_MAX);
	struct raft_snapshot s = {0};
	bool replaced = false;

	if (e != NULL)
		return decode_configuration(e->data, e->len, out);
	if (g->meta.snapshot.len == 0)
		return -ENODATA;
	if (group_io_snapshot(&g->meta.snapshot, &s, &replaced) != 0)
		return -EUCLEAN;
	*out = s.configuration;
	return 0;
}

void configuration_correct_snapshot(struct group *g)
{
	const struct wal_entry *e =
		find_last_change_in_wal(&g->found, g->applied_at_snapshot);
	struct raft_snapshot s = {0};
	bool replaced = false;

	if (e == NULL ||
	    group_io_snapshot(&g->meta.snapshot, &s, &replaced) != 0)
		return;
	raft_configuration_close(&s.configuration);
	if (decode_configuration(e->data, e->len, &s.configuration) != 0)
		return;
	s.configuration_index = e->index;
	g->meta.snapshot.len = 0;
	group_io_put_snapshot(&g->meta.snapshot, &s, replaced);
	raft_configuration_close(&s.configuration);
}

/* ---- While the group runs ---- */

uint64_t configuration_last_change(const struct group *g, uint64_t index)
{
	const struct tail_entry *e = tail_at(&g->tail, index);

	while (e != NULL && e->type != RAFT_CHANGE)
		e = tail_at(&g->tail, --index);
	return e != NULL ? index : 0;
}

uint64_t configuration_at(const struct group *g, uint64_t index,
			  struct raft_configuration *c)
{
	struct raft_snapshot s = {.configuration_index =
					  configuration_last_change(g, index)};
	const struct tail_entry *e = tail_at(&g->tail, s.configuration_index);
	bool replaced = false;
	int rc = 0;

	if (e != NULL)
		rc = decode_configuration(e->data, e->len, &s.configuration);
	else if (g->meta.snapshot.len > 0)
		rc = group_io_snapshot(&g->meta.snapshot, &s, &replaced);
	/* The entry and the snapshot were validated on arrival, so decoding can
	 * fail only for lack of memory. */
	mem_check(rc == 0 ? c : NULL);
	raft_configuration_close(c);
	*c = s.configuration;
	return s.configuration_index;
}
