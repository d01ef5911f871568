/* SPDX-License-Identifier: MIT */
/* Copies a caller's request, and restricts each operation to the key that the caller means. */
#include <stdlib.h>
#include <string.h>

#include "ring/node/kept_note.h"
#include "ring/ring_impl.h"

static size_t copy_size(const struct ring_op *ops, size_t n)
{
	size_t size = 0;

	for (size_t i = 0; i < n; i++)
		size += strlen(ops[i].name) + 1 + ops[i].note_len +
			ops[i].args.after.len + ops[i].args.item.len +
			ops[i].args.group.len + ops[i].args.stderr_tail.len +
			ops[i].args.output.len + ops[i].args.fingerprint.len;
	return size;
}

struct ring_key *request_key(const struct ring *r, const struct ring_op *op)
{
	return machine_find_meant(r->keys, op->id, op->args.queue, op->name,
				  strlen(op->name));
}

/* Restrict op to the submission that it belongs to. A removal belongs to those
 * that this node knows now, unless it follows a submission of our own. */
static void set_fence(const struct ring *r, struct ring_op *op,
		      bool follows_submit)
{
	struct ring_args *args = &op->args;
	bool is_fenced = args->is_producer || args->n_submissions != 0;
	bool removes = op->type == RING_FINISH || op->type == RING_KEEP;

	if (is_fenced || !removes || follows_submit)
		return;
	const struct ring_key *key = machine_find_id(r->keys, op->id);

	if (key != NULL && !ring_key_is_running(key))
		args->n_submissions = ring_key_n_submissions(key);
}

/* Copy the bytes to *at, and move that on. */
static void copy_bytes(struct ring_bytes *bytes, char **at)
{
	if (bytes->len > 0)
		bytes->base = memcpy(*at, bytes->base, bytes->len);
	*at += bytes->len;
}

/* Get the life that operation i means. If the caller names none, that is the
 * one it sees now; or 0, for the one that the operation just before it
 * makes. */
static uint64_t life_meant(const struct ring *r, const struct ring_op *ops,
			   size_t i)
{
	bool behind = i > 0 && machine_op_is(ops[i - 1].type, OP_CREATES) &&
		      strcmp(ops[i - 1].name, ops[i].name) == 0;

	if (ops[i].id != 0 || machine_op_is(ops[i].type, OP_CREATES) ||
	    behind || !machine_op_is(ops[i].type, OP_KEY))
		return ops[i].id;
	const struct ring_key *key = request_key(r, &ops[i]);

	return key != NULL ? key->id : 0;
}

static int by_life(const void *a, const void *b)
{
	const struct op_place *x = a, *y = b;

	return (x->id > y->id) - (x->id < y->id);
}

/* Name the version of this node's values, until the log has it. One request would not be
 * enough, because it can be lost or overtaken. */
static void name_values(const struct ring *r, struct ring_op *op)
{
	const struct ring_node *self = machine_node(r->keys, r->life.self);

	if (self == NULL || r->config.name_values == NULL)
		return;
	struct values_version version = r->config.name_values(r->config.data);

	if (values_version_is_newer(version, self->values))
		op->args.values = version;
}

/* Copy req: its names and notes are the caller's again when ring_submit
 * returns. */
struct ring_pending *request_copy(const struct ring *r,
				  struct ring_request *req)
{
	uint32_t kept_len = kept_note_len(r, &req->ops[0]);
	size_t bytes = copy_size(req->ops, req->n_ops) - kept_len;
	struct ring_pending *p = xmalloc(
		sizeof(*p) +
		req->n_ops * (sizeof(*p->ops) + sizeof(*p->by_life)) + bytes);

	*p = (struct ring_pending){.req = req,
				   .bytes = bytes,
				   .by_life = (void *)&p->ops[req->n_ops],
				   .n_ops = req->n_ops};
	char *at = (char *)&p->by_life[req->n_ops];
	bool follows_submit = false;

	for (size_t i = 0; i < req->n_ops; i++) {
		struct ring_op *op = &p->ops[i];
		size_t len = strlen(req->ops[i].name) + 1;

		*op = req->ops[i];
		op->id = life_meant(r, req->ops, i);
		p->by_life[i] = (struct op_place){op->id, i};
		op->name = memcpy(at, op->name, len);
		at += len;
		if (i == 0 && kept_len > 0) {
			op->args.kept_len = kept_len;
			/* NOLINTNEXTLINE(clang-analyzer-core.*): a note has bytes */
			op->note = (const char *)op->note + kept_len;
			op->note_len -= kept_len;
		}
		if (op->note_len > 0) {
			/* NOLINTNEXTLINE(clang-analyzer-core.*): a note has bytes */
			op->note = memcpy(at, op->note, op->note_len);
			at += op->note_len;
		}
		set_fence(r, op, follows_submit);
		follows_submit |= op->type == RING_SUBMIT;
		if (op->args.first_token == op->id)
			op->args.first_token = 0;
		refusals_annotate(r, op);
		if (i == 0)
			name_values(r, op);
		copy_bytes(&op->args.after, &at);
		copy_bytes(&op->args.item, &at);
		copy_bytes(&op->args.group, &at);
		copy_bytes(&op->args.stderr_tail, &at);
		copy_bytes(&op->args.output, &at);
		copy_bytes(&op->args.fingerprint, &at);
	}
	qsort(p->by_life, p->n_ops, sizeof(*p->by_life), by_life);
	return p;
}
