/* SPDX-License-Identifier: MIT */
#include "fs/rpc/builtin.h"

#include <errno.h>
#include <stdio.h>

#include "gossip/base/util.h"

#define LARGE_BYTES (64u << 10)

void builtin_ask(struct tree *t, struct talk_end *e, struct talk_topic topic,
		 const struct ring_node *node, const struct buf *request)
{
	char member[RING_NAME_MAX + 2];

	snprintf(member, sizeof(member), ".%s", node->name);
	topic.key = member;
	topic.from = "";
	talk_begin(t->builtin_talks, e, &topic);
	talk_write(e, (const char *)request->base, request->len);
	talk_finish(e);
	if (node->index != ring_self(t->ring))
		talk_far_ask(t, e, &node->id);
	else if (talk_ask(e, boot_ms()) != 0)
		talk_leave(e, -ECONNRESET, boot_ms());
}

int builtin_receive(struct talk_end *e, struct buf *out, size_t max_bytes)
{
	const char *bytes;
	size_t n;
	int rc;

	while ((rc = talk_read(e, &bytes, &n)) == 0 && n > 0) {
		if (out->len + n > max_bytes)
			return -EIO;
		/* Growing in steps would copy the bytes again. */
		if (out->len == 0 && n >= LARGE_BYTES)
			buf_grow(out, max_bytes);
		buf_put(out, bytes, n);
		talk_take(e, n);
	}
	return rc;
}
