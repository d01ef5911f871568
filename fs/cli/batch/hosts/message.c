/* SPDX-License-Identifier: MIT */
/* Numbers are encoded as u32, booleans as u8, and strings as chunks (buf.h). A
 * list begins with its length. */
#include "fs/cli/batch/hosts/message.h"

#include "fs/text/item.h"
#include "gossip/base/mem.h"

void strings_add(struct strings *s, const void *bytes, size_t n)
{
	s->at = xgrown(s->at, s->n, &s->cap, sizeof(*s->at));
	struct text *added = &s->at[s->n++];

	*added = (struct text){0};
	text_add(added, bytes, n);
	text_add(added, "", 1);
	added->len--;
}

void strings_finish(struct strings *s)
{
	for (size_t i = 0; i < s->n; i++)
		text_finish(&s->at[i]);
	free(s->at);
	*s = (struct strings){0};
}

void job_finish(struct job *job)
{
	strings_finish(&job->arguments);
	strings_finish(&job->variables);
	strings_finish(&job->paths);
	strings_finish(&job->contents);
}

unsigned member_digest(const char *name)
{
	char hex[ID_SIZE];

	item_digest(name, strlen(name), hex);
	hex[2 * sizeof(uint32_t)] = '\0';
	return (unsigned)strtoul(hex, NULL, 16);
}

static void code_number(struct codec *c, unsigned *n, unsigned most)
{
	if (c->out != NULL) {
		buf_u32(c->out, *n);
		return;
	}
	*n = bytes_u32(&c->in);
	if (*n > most) {
		*n = 0;
		c->in.bad = true;
	}
}

static void code_bool(struct codec *c, bool *is)
{
	if (c->out != NULL)
		buf_u8(c->out, *is);
	else
		*is = bytes_u8(&c->in) != 0;
}

static void code_string(struct codec *c, char *s, size_t size)
{
	if (c->out != NULL) {
		buf_string(c->out, s);
		return;
	}
	struct bytes_in chunk = bytes_chunk(&c->in);
	size_t n = bytes_left(&chunk);

	c->in.bad |= n >= size;
	if (n > 0 && n < size)
		memcpy(s, chunk.at, n);
}

#define CODE_STRING(c, array) code_string(c, array, sizeof(array))

static void code_strings(struct codec *c, struct strings *s)
{
	unsigned n = (unsigned)s->n;

	code_number(c, &n, UINT_MAX);
	for (unsigned i = 0; i < n && c->out != NULL; i++)
		buf_chunk(c->out, s->at[i].base, s->at[i].len);
	for (unsigned i = 0; i < n && c->out == NULL && !c->in.bad; i++) {
		struct bytes_in chunk = bytes_chunk(&c->in);

		strings_add(s, chunk.at, bytes_left(&chunk));
	}
}

static void code_addresses(struct codec *c, struct addresses *a)
{
	code_number(c, &a->n, ADDRESSES_MAX);
	for (unsigned i = 0; i < a->n; i++)
		CODE_STRING(c, a->at[i]);
}

void message_job(struct codec *c, struct job *job)
{
	code_number(c, &job->goal, GOAL_BATCH);
	code_number(c, &job->port, UINT16_MAX);
	code_bool(c, &job->is_port_given);
	code_bool(c, &job->is_loopback);
	code_number(c, &job->n_jobs, UINT_MAX);
	code_bool(c, &job->keeps_queue);
	CODE_STRING(c, job->queue);
	CODE_STRING(c, job->dir);
	code_strings(c, &job->arguments);
	code_strings(c, &job->variables);
	code_strings(c, &job->paths);
	code_strings(c, &job->contents);
	c->in.bad |= job->paths.n != job->contents.n;
	for (size_t i = 0; i < job->contents.n; i++)
		c->in.bad |= job->contents.at[i].len < FILE_HEAD_BYTES;
	/* A job stored by an older release ends here. Add new members only at
	 * the end. */
	if (c->out == NULL && bytes_left(&c->in) == 0)
		return;
	code_number(c, &job->n_hosts, UINT_MAX);
	CODE_STRING(c, job->command);
	CODE_STRING(c, job->slots);
}

void message_request(struct codec *c, struct job *job)
{
	code_bool(c, &job->resumes);
	code_bool(c, &job->is_fresh);
	code_bool(c, &job->has_begun);
	message_job(c, job);
}

void message_node(struct codec *c, struct node_facts *node)
{
	CODE_STRING(c, node->ring);
	CODE_STRING(c, node->name);
	CODE_STRING(c, node->key);
	code_bool(c, &node->has_state);
	code_bool(c, &node->is_ready);
	code_bool(c, &node->is_client);
	code_bool(c, &node->is_loopback);
	code_number(c, &node->port, UINT16_MAX);
	code_number(c, &node->n_members, UINT_MAX);
	code_number(c, &node->n_unfinished, UINT_MAX);
	code_number(c, &node->n_voters, VOTERS_MAX);
	for (unsigned i = 0; i < node->n_voters; i++)
		CODE_STRING(c, node->voters[i]);
}

void message_membership(struct codec *c, struct node_facts *node)
{
	code_bool(c, &node->is_running);
	if (c->out != NULL)
		buf_u64(c->out, node->log_index);
	else
		node->log_index = bytes_u64(&c->in);
	code_number(c, &node->n_digests, DIGESTS_MAX);
	for (unsigned i = 0; i < node->n_digests; i++)
		code_number(c, &node->digests[i], UINT_MAX);
}

void message_report(struct codec *c, struct report *r)
{
	CODE_STRING(c, r->id);
	CODE_STRING(c, r->error);
	code_number(c, &r->command_status, UINT8_MAX);
	CODE_STRING(c, r->mount);
	code_addresses(c, &r->addresses);
	message_node(c, &r->own);
	message_membership(c, &r->own);
	message_node(c, &r->standing);
	code_bool(c, &r->lacks_room);
	code_bool(c, &r->was_guest);
	code_bool(c, &r->is_closed);
	code_bool(c, &r->has_discarded);
	code_number(c, &r->state, STATE_KEPT);
	code_number(c, &r->conflict, CONFLICT_QUEUE);
	code_bool(c, &r->has_queue);
	CODE_STRING(c, r->queue);
	code_bool(c, &r->keeps_queue);
	code_bool(c, &r->has_other_caller);
	code_bool(c, &r->had_other_caller);
	code_bool(c, &r->is_pending);
	code_number(c, &r->n_old_workers, UINT16_MAX);
}

void message_probe(struct codec *c, struct probe *p)
{
	code_number(c, &p->n, PROBES_MAX);
	for (unsigned i = 0; i < p->n; i++) {
		code_number(c, &p->at[i].port, UINT16_MAX);
		code_addresses(c, &p->at[i].addresses);
	}
}

void message_start(struct codec *c, struct start *s)
{
	code_bool(c, &s->is_guest);
	code_bool(c, &s->is_client);
	CODE_STRING(c, s->name);
	CODE_STRING(c, s->replaces);
	CODE_STRING(c, s->join);
	CODE_STRING(c, s->key);
	code_number(c, &s->lease_ms, UINT_MAX);
}
