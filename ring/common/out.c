/* SPDX-License-Identifier: MIT */
/* Collects what the daemon has to do, while the ring runs. */
#include <stdarg.h>
#include <stdio.h>

#include "gossip/base/mem.h"
#include "ring/ring_impl.h"

#define BULK_BYTES 65536u   /* a message of this size is bulk */
#define KEEP_BYTES 1048576u /* a larger buffer is not kept for the next run */

void ring_say(const struct ring *r, int level, const char *format, ...)
{
	char line[RING_ERRMSG_SIZE];
	va_list args;

	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	r->config.on_log(r->config.data, level, line);
}

void out_status(struct ring *r)
{
	r->output.status = true;
}

void out_obituary(struct ring *r, const void *bytes, size_t len)
{
	r->output.obituary.len = 0;
	buf_put(&r->output.obituary, bytes, len);
}

/* Complete the message that begins at offset at: add its generation, and list
 * it. */
static void post(struct ring *r, const struct gossip_id *to, bool bulk,
		 size_t at)
{
	struct output *o = &r->output;

	message_put_generation(&o->bytes, r->generation.number);
	o->messages = xgrown(o->messages, o->n_messages, &o->cap_messages,
			     sizeof(*o->messages));
	o->messages[o->n_messages++] = (struct ring_message){
		.to = *to, .is_bulk = bulk, .at = at, .len = o->bytes.len - at};
}

void ring_send(struct ring *r, const struct gossip_id *to, const struct buf *b)
{
	size_t at = r->output.bytes.len;

	if (ring_is_self(r, to))
		return;
	buf_put(&r->output.bytes, b->base, b->len);
	post(r, to, b->len >= BULK_BYTES, at);
}

struct traffic ring_traffic(const struct ring *r, const struct gossip_id *id)
{
	return r->config.traffic != NULL ? r->config.traffic(r->config.data, id)
					 : (struct traffic){0};
}

void out_group(struct ring *r, const struct gossip_id *to, bool bulk,
	       const void *bytes, size_t len)
{
	size_t at = r->output.bytes.len;

	message_put_kind(&r->output.bytes, MESSAGE_GROUP);
	buf_put(&r->output.bytes, bytes, len);
	post(r, to, bulk, at);
}

void out_now(struct ring *r)
{
	struct output *o = &r->output;

	if (r->config.send_now == NULL)
		return;
	const struct ring_message *m = &o->messages[--o->n_messages];

	r->config.send_now(r->config.data, m, o->bytes.base + m->at);
	o->bytes.len = m->at;
}

void out_clear(struct ring *r)
{
	struct output *o = &r->output;

	o->n_messages = o->bytes.len = o->obituary.len = 0;
	o->status = false;
	if (o->bytes.cap > KEEP_BYTES) {
		free(o->bytes.base);
		o->bytes = (struct buf){0};
	}
}

void out_destroy(struct ring *r)
{
	free(r->output.messages);
	free(r->output.bytes.base);
	free(r->output.obituary.base);
}
