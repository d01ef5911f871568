/* SPDX-License-Identifier: MIT */
/* Encodes and decodes the handover message of an upgrade. Integers are
 * little-endian. A chunk is a 4-byte length followed by that many bytes.
 *
 *   message   PASSED_MAGIC u64 | format u32 | parts
 *   parts     format 7: a tagged field for each (gossip/base/fields.h)
 *             format 6: options | address chunk | mount chunk
 *                       and as the rest: | fds 20 | ring chunk | herald chunk
 *                       | tree chunk */
#include "fs/daemon/upgrade/passed.h"

#include <errno.h>

#include "fs/daemon/config/options.h"
#include "gossip/base/fields.h"

#define FDS_BYTES 20

static void put_fixed(struct buf *out, const struct buf parts[PASSED_N_PARTS])
{
	unsigned last = parts[PASSED_FDS].len > 0 ? PASSED_TREE : PASSED_MOUNT;

	for (unsigned i = PASSED_OPTIONS; i <= last; i++)
		if (i == PASSED_OPTIONS || i == PASSED_FDS)
			buf_put(out, parts[i].base, parts[i].len);
		else
			buf_chunk(out, parts[i].base, parts[i].len);
}

void passed_put(struct buf *out, uint32_t format,
		const struct buf parts[PASSED_N_PARTS])
{
	buf_u64(out, PASSED_MAGIC);
	buf_u32(out, format);
	if (format == PASSED_FIXED) {
		put_fixed(out, parts);
		return;
	}
	for (unsigned i = PASSED_OPTIONS; i < PASSED_N_PARTS; i++)
		if (parts[i].len > 0)
			field_put(out, i, parts[i].base, parts[i].len);
}

static void get_fixed(struct bytes_in *in, struct bytes_in *parts)
{
	parts[PASSED_OPTIONS] = bytes_part(in, options_fixed_size(*in));
	parts[PASSED_ADDRESS] = bytes_chunk(in);
	parts[PASSED_MOUNT] = bytes_chunk(in);
	if (bytes_left(in) == 0)
		return;
	parts[PASSED_FDS] = bytes_part(in, FDS_BYTES);
	for (unsigned i = PASSED_RING; i <= PASSED_TREE; i++)
		parts[i] = bytes_chunk(in);
}

int passed_get(const struct buf *bytes, struct passed_message *out)
{
	struct bytes_in in = bytes_in_of(bytes->base, bytes->len);
	uint64_t magic = bytes_u64(&in);
	struct field f;

	*out = (struct passed_message){.format = bytes_u32(&in)};
	if (magic != PASSED_MAGIC)
		return -EINVAL;
	if (out->format != PASSED_FIXED && out->format != PASSED_TAGGED)
		return -EPROTONOSUPPORT;
	if (out->format == PASSED_FIXED)
		get_fixed(&in, out->parts);
	while (out->format == PASSED_TAGGED && field_next(&in, &f))
		if (f.tag < PASSED_N_PARTS)
			out->parts[f.tag] = f.value;
	return in.bad ? -EBADMSG : 0;
}
