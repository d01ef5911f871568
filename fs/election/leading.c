/* SPDX-License-Identifier: MIT */
/* leading/: the elections that this node leads for certain. The contents say in
 * which term, and for how long from now. Writing to a file changes the
 * value. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fs/election/elect.h"
#include "gossip/base/util.h"

/* Return the first candidate, from c on, with which this node leads. */
static const struct ring_candidate *ours_from(const struct tree *t,
					      const struct ring_candidate *c)
{
	while (c != NULL && c->term != 0 && !elect_is_ours(t, c))
		c = c->next;
	return c != NULL && c->term != 0 ? c : NULL;
}

/* Return the candidate with which this node leads e now; NULL: it does not
 * lead, or not for certain. */
static const struct ring_candidate *leads(const struct tree *t,
					  const struct ring_election *e)
{
	return ring_leads_ms(t->ring, boot_ms(), e) > 0
		       ? ours_from(t, e->candidates)
		       : NULL;
}

static const struct ring_candidate *leading(const struct tree *t, uint64_t id,
					    const struct ring_election **e)
{
	*e = ring_election_id(t->ring, id);
	return *e != NULL ? leads(t, *e) : NULL;
}

static int lookup(struct tree *t, const struct node *at, const char *name,
		  uint64_t *id)
{
	const struct ring_election *e = ring_election(t->ring, name);

	(void)at;
	if (e == NULL || leads(t, e) == NULL)
		return -ENOENT;
	*id = e->id;
	return 0;
}

static uint64_t *list(struct tree *t, const struct node *at, size_t *n)
{
	uint64_t *ids = xcalloc(RING_ELECTIONS_MAX, sizeof(*ids));
	const struct ring_election *e = NULL;

	(void)at;
	*n = 0;
	while ((e = ring_next_election(t->ring, e)) != NULL)
		if (leads(t, e) != NULL)
			ids[(*n)++] = e->id;
	return ids;
}

const char **dir_leading_all(struct tree *t, size_t *n, size_t *n_elections)
{
	const char **names = xcalloc(RING_ELECTIONS_MAX, sizeof(*names));
	const struct ring_election *e = NULL;

	*n = *n_elections = 0;
	while ((e = ring_next_election(t->ring, e)) != NULL) {
		++*n_elections;
		if (leads(t, e) != NULL)
			names[(*n)++] = e->name;
	}
	return names;
}

static const char *name_of(struct tree *t, const struct node *at, uint64_t id)
{
	const struct ring_election *e;

	(void)at;
	return leading(t, id, &e) != NULL ? e->name : NULL;
}

static int render(struct tree *t, uint64_t id, struct text *out)
{
	const struct ring_election *e;
	const struct ring_candidate *c = leading(t, id, &e);

	if (c == NULL)
		return -ENOENT;
	for (; c != NULL; c = ours_from(t, c->next)) {
		text_printf(out, "term %" PRIu64 "\nvalue ", c->term);
		text_add(out, c->value, c->value_len);
		text_puts(out, "\n");
	}
	text_printf(out, "left_ms %" PRIu32 "\nttl_ms %" PRIu32 "\n",
		    ring_leads_ms(t->ring, boot_ms(), e),
		    ring_lead_ttl_ms(t->ring, e));
	return 0;
}

static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	const struct ring_election *e;
	const struct ring_candidate *c = leading(t, id, &e);

	if (c == NULL)
		return -ENOENT;
	/* A write changes the value of c, so only its user may write. */
	st->st_uid = elect_user_of(t, c);
	st->st_mtim = tree_time_of(c->since_us);
	return 0;
}

/* An open file belongs to one term: it never shows, or changes, another one. */
static void open_leading(struct call *c)
{
	const struct ring_election *e;
	const struct ring_candidate *by = leading(c->tree, c->id, &e);
	uint64_t *term;

	if (by == NULL) {
		call_reply(c, -ENOENT);
		return;
	}
	c->handle->data = term = xmalloc(sizeof(*term));
	*term = by->term;
	call_reply(c, 0);
}

static const struct ring_candidate *candidate_of(struct tree *t,
						 const struct handle *h)
{
	const struct ring_election *e;
	const struct ring_candidate *c = leading(t, h->id, &e);
	const uint64_t *term = h->data;

	return c != NULL && c->term == *term ? c : NULL;
}

static void read_leading(struct call *c)
{
	if (candidate_of(c->tree, c->handle) == NULL)
		call_reply(c, -ESTALE);
	else
		call_reply_text(c);
}

static void on_said(struct call *c, int rc)
{
	call_reply(c, rc == -ENOENT ? -ESTALE : rc);
}

static void write_value(struct call *c, const char *bytes, size_t n, off_t off)
{
	const struct ring_candidate *by = candidate_of(c->tree, c->handle);

	(void)off;
	/* The ring would refuse a long text, too, but only with a copy of it in
	 * the log. */
	if (by == NULL || n > RING_VALUE_MAX + 1) {
		call_reply(c, by == NULL ? -ESTALE : -EFBIG);
		return;
	}
	c->op = (struct ring_op){
		.type = RING_VALUE,
		.name = "",
		.id = c->handle->id,
		.token = by->number,
		.note = bytes,
		.note_len = (uint32_t)(bytes[n - 1] == '\n' ? n - 1 : n),
	};
	call_commit(c, on_said);
}

static void release(struct tree *t, struct handle *h)
{
	(void)t;
	free(h->data);
}

static void save(struct tree *t, const struct handle *h, struct buf *out)
{
	const uint64_t *term = h->data;

	(void)t;
	buf_u64(out, *term);
}

static void load(struct tree *t, struct handle *h, struct bytes_in *in)
{
	uint64_t *term = h->data = xmalloc(sizeof(*term));

	(void)t;
	*term = bytes_u64(in);
}

static const struct files leading_files = {
	.attr = attr,
	.render = render,
	.open = open_leading,
	.read = read_leading,
	.write = write_value,
	.setattr = xattr_accept,
	.release = release,
	.save = save,
	.load = load,
};

const struct dir dir_leading = {
	.which = TREE_LEADING,
	.name = "leading",
	.flags = DIR_HERALDED,
	.files = &leading_files,
	.lookup = lookup,
	.list = list,
	.name_of = name_of,
};
