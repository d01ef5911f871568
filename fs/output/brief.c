/* SPDX-License-Identifier: MIT */
/* In the log, an output is:
 *
 *   has_stderr u8 | stdout_len u16 | stdout | stderr
 *
 * If both streams are empty, which is the commonest case, the key only gets
 * RING_FLAG_SILENT. */
#include "fs/output/brief.h"

#include <stdlib.h>

#include "gossip/base/hash.h"
#include "gossip/base/util.h"
#include "ring/queues.h"

#define HEADER_BYTES 3
#define SWEEP_MIN    64 /* outputs that are held before the first sweep */

static_assert(HEADER_BYTES + BRIEF_BYTES <= RING_OUTPUT_MAX, "it must fit");

struct brief {
	uint64_t id;
	uint32_t attempt;
	struct buf streams[OUTPUT_N_STREAMS]; /* up to BRIEF_BYTES each */
	/* What is committed to the Raft log. Set when the command has ended. */
	bool is_silent;
	struct buf record;
	UT_hash_handle hh;
};

static struct brief *briefs; /* hash table by key id */
static size_t n_after_sweep; /* entries left by the last sweep */

static struct brief *find_short_output(uint64_t id)
{
	struct brief *b = NULL;

	HASH_FIND(hh, briefs, &id, sizeof(id), b);
	return b;
}

static void destroy_short_output(struct brief *b)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): only the last frees it */
	HASH_DEL(briefs, b);
	free(b->streams[OUTPUT_STDOUT].base);
	free(b->streams[OUTPUT_STDERR].base);
	free(b->record.base);
	free(b);
}

static bool is_running(const struct ring_key *key, uint32_t attempt)
{
	return key != NULL && ring_key_is_running(key) &&
	       ring_key_attempt(key) == attempt;
}

/* Drop the buffered output of attempts that have ended, or all of it if ring is
 * NULL. */
static void sweep(const struct ring *ring)
{
	for (struct brief *b = briefs, *next = NULL; b != NULL; b = next) {
		next = b->hh.next;
		if (ring == NULL ||
		    !is_running(ring_find_id(ring, b->id), b->attempt))
			destroy_short_output(b);
	}
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): see above */
	n_after_sweep = HASH_COUNT(briefs);
}

static struct brief *create_short_output(const struct ring *ring,
					 struct output_name name)
{
	struct brief *b = xcalloc(1, sizeof(*b));

	if (HASH_COUNT(briefs) >= 2 * n_after_sweep + SWEEP_MIN)
		sweep(ring);
	b->id = name.id;
	b->attempt = name.attempt;
	HASH_ADD(hh, briefs, id, sizeof(b->id), b);
	return b;
}

static void encode_record(struct brief *b,
			  const uint64_t sizes[OUTPUT_N_STREAMS])
{
	const struct buf *out = &b->streams[OUTPUT_STDOUT];
	const struct buf *err = &b->streams[OUTPUT_STDERR];
	bool has_stderr = err->len == sizes[OUTPUT_STDERR] &&
			  out->len + err->len <= BRIEF_BYTES;

	b->is_silent = sizes[OUTPUT_STDOUT] == 0 && sizes[OUTPUT_STDERR] == 0;
	b->record.len = 0;
	if (b->is_silent || out->len != sizes[OUTPUT_STDOUT])
		return;
	buf_u8(&b->record, has_stderr);
	buf_u16(&b->record, (uint16_t)out->len);
	if (out->len > 0)
		buf_put(&b->record, out->base, out->len);
	if (has_stderr && err->len > 0)
		buf_put(&b->record, err->base, err->len);
}

void brief_append(const struct ring *ring, const struct output_append *a)
{
	struct brief *b = find_short_output(a->name.id);

	if (!is_running(ring_find_id(ring, a->name.id), a->name.attempt))
		return;
	if (b != NULL &&
	    (a->flags & OUTPUT_FIRST || b->attempt != a->name.attempt)) {
		destroy_short_output(b);
		b = NULL;
	}
	if (b == NULL)
		b = create_short_output(ring, a->name);
	struct buf *stream = &b->streams[a->stream];
	uint64_t size = a->sizes[a->stream];

	if (a->len > 0 && size <= BRIEF_BYTES && stream->len + a->len == size)
		buf_put(stream, a->bytes, a->len);
	if (a->flags & OUTPUT_LAST)
		encode_record(b, a->sizes);
}

void brief_finish(void)
{
	sweep(NULL);
}

void brief_lend(const struct ring_key *key, struct ring_args *args)
{
	const struct brief *b = find_short_output(key->id);

	if (b == NULL || !is_running(key, b->attempt))
		return;
	args->is_silent = b->is_silent;
	args->output = (struct ring_bytes){(const char *)b->record.base,
					   b->record.len};
}

bool brief_get(const struct ring_key *key, enum output_stream stream,
	       struct bytes_in *out)
{
	*out = bytes_in_of("", 0);
	if (key->flags & RING_FLAG_SILENT)
		return true;
	if (key->extra == NULL || key->extra->output == NULL)
		return false;
	struct bytes_in in =
		bytes_in_of(key->extra->output, key->extra->output_len);
	bool has_stderr = bytes_u8(&in) != 0;
	size_t len = bytes_u16(&in);
	const void *bytes = bytes_take(&in, len);

	if (in.bad)
		return false;
	*out = stream == OUTPUT_STDOUT ? bytes_in_of(bytes, len) : in;
	return stream == OUTPUT_STDOUT || has_stderr;
}
