/* SPDX-License-Identifier: MIT */
/* What is known of each node, by id, and messages to them. */
#include "gossip/base/mem.h"
#include "ring/lease/lease_impl.h"

const struct gossip_id lease_nobody;

bool lease_is_self(const struct lease *l, const struct gossip_id *id)
{
	return lease_same(&l->config.id, id);
}

bool lease_knows_leader(const struct lease *l)
{
	return !lease_same(&l->raft.leader, &lease_nobody);
}

/* ---- Rows ---- */

static bool is_before(const void *lease, size_t i, const void *id)
{
	const struct lease *l = lease;

	return memcmp(&l->rows[i]->life.id, id, sizeof(struct gossip_id)) < 0;
}

size_t lease_place(const struct lease *l, const struct gossip_id *id)
{
	return lower_bound(l->n_rows, is_before, l, id);
}

struct row *lease_row(const struct lease *l, const struct gossip_id *id)
{
	size_t at = lease_place(l, id);

	return at < l->n_rows && lease_same(&l->rows[at]->life.id, id)
		       ? l->rows[at]
		       : NULL;
}

struct row *lease_row_make(struct lease *l, const struct gossip_id *id)
{
	struct row *row = lease_row(l, id);
	size_t at = lease_place(l, id);

	if (row != NULL)
		return row;
	row = xcalloc(1, sizeof(*row));
	row->life.id = *id;
	l->rows = xgrown(l->rows, l->n_rows, &l->cap_rows, sizeof(*l->rows));
	memmove(&l->rows[at + 1], &l->rows[at],
		(l->n_rows - at) * sizeof(*l->rows));
	l->rows[at] = row;
	l->n_rows++;
	return row;
}

void lease_row_drop(struct lease *l, struct row *row)
{
	size_t at = lease_place(l, &row->life.id);

	l->n_rows--;
	memmove(&l->rows[at], &l->rows[at + 1],
		(l->n_rows - at) * sizeof(*l->rows));
	free(row);
}

struct lease_walk lease_walk_of(const void *lives, size_t len)
{
	return (struct lease_walk){.lives = bytes_in_of(lives, len)};
}

struct row *lease_walk_next(const struct lease *l, struct lease_walk *w)
{
	struct lease_lives in;

	while (w->at == w->end) {
		if (!lease_next_lives(&w->lives, &in))
			return NULL;
		w->at = lease_place(l, &in.first);
		w->end = lease_place(l, &in.last);
		if (w->end < l->n_rows &&
		    lease_same(&l->rows[w->end]->life.id, &in.last))
			w->end++;
	}
	return l->rows[w->at++];
}

/* ---- Messages ---- */

void lease_send(struct lease *l, const struct gossip_id *to,
		const struct lease_packet *packet)
{
	struct lease_out *out = l->out;
	size_t at = out->bytes.len;

	if (lease_is_self(l, to)) {
		at = l->own.len;
		buf_u32(&l->own, 0);
		lease_encode(&l->own, packet);
		const uint32_t len = (uint32_t)(l->own.len - at - sizeof(len));
		memcpy(l->own.base + at, &len, sizeof(len));
		return;
	}
	lease_encode(&out->bytes, packet);
	out->sends = xgrown(out->sends, out->n_sends, &out->cap_sends,
			    sizeof(*out->sends));
	out->sends[out->n_sends++] =
		(struct lease_send){*to, at, out->bytes.len - at};
}
