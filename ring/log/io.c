/* SPDX-License-Identifier: MIT */
/* struct raft_io and struct raft_fsm, on top of append.c, snapshot.c and
 * send.c. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "gossip/base/random.h"
#include "gossip/base/util.h"

/* There is nothing to do: an append replaces everything from its index on
 * (wal.h). */
static int io_truncate(struct raft_io *io, raft_index index)
{
	(void)io;
	(void)index;
	return 0;
}

static int io_init(struct raft_io *io, raft_id id, const char *address)
{
	(void)io;
	(void)id;
	(void)address;
	return 0;
}

static void io_close(struct raft_io *io, raft_io_close_cb cb)
{
	cb(io);
}

/* Count the entries at the beginning of the log that are not needed in memory.
 * Only whole segments leave the disk, so these may be many. */
static size_t count_needless(const struct group *g)
{
	const struct wal_found *f = &g->found;
	size_t bytes = 0;

	if (g->applied_at_snapshot <= f->first)
		return 0;
	size_t n = g->applied_at_snapshot - f->first;

	for (; n > 0 && bytes + f->entry[n].len < TRAILING_BYTES; n--)
		bytes += f->entry[n].len;
	return n;
}

/* Give the library a copy of the log that was found. */
static int io_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
		   struct raft_snapshot **snapshot, raft_index *start_index,
		   struct raft_entry *entries[], size_t *n_entries)
{
	struct group *g = io->impl;
	const struct wal_found *f = &g->found;
	size_t skip = count_needless(g), n = f->n_entries - skip;
	uint64_t first = f->first + skip;

	*term = g->last_term;
	*voted_for = g->last_vote;
	*snapshot = NULL;
	*start_index = first;
	*n_entries = n;
	*entries = n ? mem_check(raft_calloc(n, sizeof(**entries))) : NULL;
	tail_restart(&g->tail, first, 0);
	for (size_t i = 0; i < n; i++) {
		const struct wal_entry *from = &f->entry[skip + i];
		struct raft_entry *e = &(*entries)[i];

		e->term = from->term;
		e->type = from->type;
		e->buf.len = from->len;
		e->buf.base = mem_check(raft_malloc(e->buf.len));
		memcpy(e->buf.base, from->data, e->buf.len);
		e->batch = e->buf.base;
		tail_put(&g->tail, first + i, from->term, from->type,
			 from->data, from->len);
	}
	if (g->meta.snapshot.len == 0)
		return 0;
	struct raft_snapshot *s = mem_check(raft_calloc(1, sizeof(*s)));

	bool replaced;

	if (group_io_snapshot(&g->meta.snapshot, s, &replaced) != 0)
		return RAFT_MALFORMED; /* checked before: check_gap() */
	s->bufs = mem_check(raft_malloc(sizeof(*s->bufs)));
	s->bufs[0] = group_io_descriptor(s->index);
	s->n_bufs = 1;
	if (s->index + 1 == first)
		g->tail.term_before = s->term;
	*snapshot = s;
	return 0;
}

static int io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
		    raft_io_recv_cb recv)
{
	struct group *g = io->impl;

	(void)msecs; /* we tick as TICK_MS says */
	g->recv_cb = recv;
	g->tick_cb = tick;
	return 0;
}

/* Write entry 1, the configuration. The workers do not run yet. */
static int io_bootstrap(struct raft_io *io,
			const struct raft_configuration *conf)
{
	struct group *g = io->impl;
	struct raft_buffer b;

	mem_check(raft_configuration_encode(conf, &b) == 0 ? b.base : NULL);
	struct wal_entry e = {.index = 1,
			      .term = 1,
			      .type = RAFT_CHANGE,
			      .data = b.base,
			      .len = b.len};
	int rc = wal_set_vote(g->wal, 1, 0);

	if (rc == 0)
		rc = wal_append(g->wal, &e, 1);
	if (rc == 0)
		rc = wal_sync(g->wal);
	raft_free(b.base);
	return rc == 0 ? 0 : rc == -ENOSPC ? RAFT_NOSPACE : RAFT_IOERR;
}

/* Write the new configuration as the last entry, in a term of its own. No other
 * server can have led or voted in that term: those that could are of the
 * generation before. The workers do not run. */
static int io_recover(struct raft_io *io, const struct raft_configuration *conf)
{
	struct group *g = io->impl;
	const struct wal_found *f = &g->found;
	struct raft_buffer b;

	mem_check(raft_configuration_encode(conf, &b) == 0 ? b.base : NULL);
	struct wal_entry e = {.index = f->first + f->n_entries,
			      .term = f->term + 1,
			      .type = RAFT_CHANGE,
			      .data = b.base,
			      .len = b.len};
	int rc = wal_set_vote(g->wal, f->term + 1, f->server);

	if (rc == 0)
		rc = wal_recover(g->wal, &e,
				 wal_next_generation(f->generation));
	if (rc == 0)
		rc = wal_sync(g->wal);
	raft_free(b.base);
	return rc == 0 ? 0 : rc == -ENOSPC ? RAFT_NOSPACE : RAFT_IOERR;
}

static raft_time io_time(struct raft_io *io)
{
	return ((struct group *)io->impl)->now_ms;
}

static int io_random(struct raft_io *io, int min, int max)
{
	struct group *g = io->impl;
	struct random r = {.state = g->config.seed};

	if (r.state == 0)
		random_fill(&r.state, sizeof(r.state));
	uint64_t v = random_next(&r);
	if (g->config.seed != 0)
		g->config.seed = r.state;
	return min + (int)(v % (unsigned)(max - min));
}

static int io_apply(struct raft_fsm *fsm, const struct raft_buffer *b,
		    void **result)
{
	group_net_apply(fsm->data, b->len);
	group_moved_apply(fsm->data, b);
	return group_apply(fsm, b, result);
}

void group_io_set(struct group *g)
{
	g->io = (struct raft_io){.version = 2,
				 .capacity = UINT16_MAX,
				 .impl = g,
				 .init = io_init,
				 .close = io_close,
				 .load = io_load,
				 .start = io_start,
				 .bootstrap = io_bootstrap,
				 .recover = io_recover,
				 .set_term = group_io_set_term,
				 .set_vote = group_io_set_vote,
				 .send = group_net_send,
				 .append = group_io_append,
				 .truncate = io_truncate,
				 .snapshot_put = group_io_snapshot_put,
				 .snapshot_get = group_io_snapshot_get,
				 .time = io_time,
				 .random = io_random};
	g->fsm = (struct raft_fsm){.version = 1,
				   .data = g,
				   .apply = io_apply,
				   .snapshot = group_fsm_snapshot,
				   .restore = group_fsm_restore};
}
