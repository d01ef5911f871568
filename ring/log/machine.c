/* SPDX-License-Identifier: MIT */
/* The caller's machine: gives it entries, and loads it from the store, with what
 * the store says of the library's snapshot. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "gossip/base/mem.h"

/* ---- The library's snapshot, as it is on disk ---- */

/* The store's snapshot meta:
 *   u64 index, u64 term, u64 configuration index, u32 n, n bytes configuration,
 *   u8 1 if it came from another node; else nothing */
void group_io_put_snapshot(struct buf *b, const struct raft_snapshot *s,
			   bool replaced)
{
	struct raft_buffer conf;

	mem_check(raft_configuration_encode(&s->configuration, &conf) == 0
			  ? conf.base
			  : NULL);
	buf_u64(b, s->index);
	buf_u64(b, s->term);
	buf_u64(b, s->configuration_index);
	buf_u32(b, (uint32_t)conf.len);
	buf_put(b, conf.base, conf.len);
	if (replaced)
		buf_u8(b, 1);
	raft_free(conf.base);
}

int group_io_snapshot(const struct buf *b, struct raft_snapshot *s,
		      bool *replaced)
{
	struct bytes_in r = bytes_in_of(b->base, b->len);

	s->index = bytes_u64(&r);
	s->term = bytes_u64(&r);
	s->configuration_index = bytes_u64(&r);
	uint32_t n = bytes_u32(&r);
	const uint8_t *bytes = bytes_take(&r, n);

	*replaced = bytes_left(&r) > 0;
	if (*replaced && bytes_u8(&r) != 1)
		r.bad = true;
	if (r.bad || bytes_left(&r) != 0 || n == 0)
		return -EBADMSG;
	struct raft_buffer conf = {.base = xmalloc(n), .len = n};

	memcpy(conf.base, bytes, n);
	raft_configuration_init(&s->configuration);
	int rc = raft_configuration_decode(&conf, &s->configuration);

	free(conf.base);
	return rc == 0 ? 0 : -EBADMSG;
}

/* Rule 17: the library only passes a descriptor around; the content is the
 * store. */
struct raft_buffer group_io_descriptor(uint64_t index)
{
	struct raft_buffer b = {.base = raft_malloc(8), .len = 8};

	memcpy(mem_check(b.base), &index, 8);
	return b;
}

/* ---- The machine ---- */

const uint8_t *group_entry_bytes(const struct raft_buffer *b, size_t *len)
{
	struct bytes_in r = bytes_in_of(b->base, b->len);

	*len = bytes_u32(&r);
	bytes_u32(&r);
	return bytes_take(&r, *len);
}

int group_apply(struct raft_fsm *fsm, const struct raft_buffer *b,
		void **result)
{
	struct group *g = fsm->data;
	uint64_t index = raft_last_applied(&g->raft) + 1; /* rule 18 */
	size_t len;
	const uint8_t *bytes = group_entry_bytes(b, &len);

	*result = NULL;
	if (g->failed)
		return RAFT_IOERR;
	g->bytes_since_snapshot += b->len;
	int rc = bytes == NULL
			 ? -EBADMSG
			 : g->config.apply(g->config.data, index, bytes, len);

	if (rc == 0)
		return 0;
	group_fail(g,
		   "entry %" PRIu64 " of the log is not understood; a newer "
		   "ringfs may have written it",
		   index);
	return RAFT_MALFORMED;
}

struct loading {
	struct group *g;
	struct machine *machine;
};

static int load_key(void *data, const void *record, size_t len)
{
	const struct loading *l = data;

	l->g->n_snapshot_steps++;
	return l->g->config.load_key(l->machine, record, len);
}

int group_load_machine(struct group *g, struct store *s, struct machine **out,
		       struct buf *snapshot, char *errmsg)
{
	const struct group_config *c = &g->config;
	struct loading l = {g, c->make(c->data)};
	struct buf meta;
	int rc = store_load(s, load_key, &l, &meta, snapshot, errmsg);

	if (rc == 0 && meta.len > 0) {
		rc = c->load_meta(l.machine, meta.base, meta.len);
		if (rc == 0)
			rc = c->load_end(l.machine);
	}
	free(meta.base);
	if (rc == 0)
		*out = l.machine;
	else
		c->drop(l.machine);
	return rc;
}
