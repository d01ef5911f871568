/* SPDX-License-Identifier: MIT */
/* A log whose group has lost its majority for good: what it contains, and how
 * it goes on alone (raft_recover; holes 22).
 *
 * The configuration in force is the last one in the log, or else the store's;
 * the library uses the same rule. The new configuration is an entry behind all
 * others. So everything in this log becomes the cluster's, even what no
 * majority ever had. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "gossip/base/mem.h"
#include "ring/disk/witness.h"

static void put_servers(const struct raft_configuration *c,
			struct group_log *out)
{
	out->servers = xcalloc(c->n + 1, sizeof(*out->servers));
	for (unsigned i = 0; i < c->n; i++) {
		struct group_server *s = &out->servers[out->n_servers];

		s->server = c->servers[i].id;
		s->role = group_role_of(c->servers[i].role);
		s->heard_ms = UINT64_MAX;
		out->n_servers +=
			gossip_id_parse(c->servers[i].address, &s->node);
	}
}

/* Get the last entry in the store, or zeros. */
static struct libraft_place last_stored(const struct group *g)
{
	struct raft_snapshot s = {0};
	bool replaced;

	if (g->meta.snapshot.len == 0 ||
	    group_io_snapshot(&g->meta.snapshot, &s, &replaced) != 0)
		return (struct libraft_place){0};
	raft_configuration_close(&s.configuration);
	return (struct libraft_place){s.index, s.term};
}

/* Get the term of the last entry. It may be only in the store. */
static uint64_t last_term(const struct group *g)
{
	const struct wal_found *f = &g->found;

	return f->n_entries > 0 ? f->entry[f->n_entries - 1].term
				: last_stored(g).term;
}

/* Seeds differ between servers, so their term says nothing. */
static void add_if_newer(struct timeline_terms *h, uint64_t index,
			 uint64_t term)
{
	const struct timeline_term newest = timeline_newest(h);

	if (term > SEED_TERM && term >= newest.term && index > newest.last)
		timeline_add(h, index, term);
}

/* The witness may lack its newest entries, or all of them, after a power failure. */
static void put_terms(const struct group *g, struct group_log *out)
{
	const struct wal_found *f = &g->found;
	const struct libraft_place stored = last_stored(g);
	struct timeline witnessed;

	witness_find_timeline(g->dir, &witnessed);
	if (witnessed.generation == f->generation)
		out->terms = witnessed.terms;
	size_t i = 0;

	for (; i < f->n_entries && f->entry[i].index <= stored.index; i++)
		add_if_newer(&out->terms, f->entry[i].index, f->entry[i].term);
	add_if_newer(&out->terms, stored.index, stored.term);
	out->committed_index = timeline_newest(&out->terms).last;
	out->committed_term = timeline_newest(&out->terms).term;
	for (; i < f->n_entries; i++)
		add_if_newer(&out->terms, f->entry[i].index, f->entry[i].term);
}

/* Apply the rest of the log. An entry that cannot be applied was never
 * committed, or is reported at the next start. */
static int apply_rest(struct group *g)
{
	const struct wal_found *f = &g->found;
	int rc = 0;

	for (size_t i = 0; i < f->n_entries && rc == 0; i++) {
		const struct wal_entry *e = &f->entry[i];
		struct raft_buffer b = {.base = (void *)e->data, .len = e->len};
		size_t len;

		if (e->type != RAFT_COMMAND ||
		    e->index <= g->applied_at_snapshot)
			continue;
		const uint8_t *bytes = group_entry_bytes(&b, &len);

		rc = bytes == NULL ? -EBADMSG
				   : g->config.apply(g->config.data, e->index,
						     bytes, len);
	}
	return rc;
}

static int look(struct group *g, struct group_log *out, char *errmsg)
{
	struct raft_configuration c;
	int rc = group_recover_configuration(g, &c);

	*out = (struct group_log){.index = g->found.first + g->found.n_entries -
					   1,
				  .term = last_term(g),
				  .server = g->found.server,
				  .generation = g->found.generation,
				  .is_forked = g->timeline.now.is_forked};
	if (rc != 0) {
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 rc == -ENODATA ? "%s: the log has no entries, so "
					  "there is nothing to recover"
					: "%s: the log's configuration cannot "
					  "be decoded",
			 g->dir);
		return rc;
	}
	put_servers(&c, out);
	put_terms(g, out);
	raft_configuration_close(&c);
	return 0;
}

static int recover(struct group *g, char *errmsg)
{
	struct raft_configuration c;
	int rc = group_sole_voter(g, &c);

	if (rc == 0)
		rc = raft_recover(&g->raft, &c);
	raft_configuration_close(&c);
	if (rc == 0)
		return 0;
	snprintf(errmsg, RING_ERRMSG_SIZE, "%s/wal: cannot be written: %s",
		 g->dir, raft_strerror(rc));
	return rc == RAFT_NOSPACE ? -ENOSPC : -EIO;
}

static bool ends_with_recovery(const struct group *g,
			       const struct group_log *log)
{
	const struct wal_found *f = &g->found;

	return f->generation > 0 && f->n_entries > 0 &&
	       f->entry[f->n_entries - 1].type == RAFT_CHANGE &&
	       log->n_servers == 1 && log->servers[0].server == f->server;
}

/* The next load drops the log, as after the installation of a snapshot. */
static int replace_log(struct group *g, const struct group_log *log,
		       char *errmsg)
{
	struct raft_snapshot s = {.index = log->index,
				  .term = log->term,
				  .configuration_index = log->index};
	struct store_batch batch = {0};

	mem_check(group_sole_voter(g, &s.configuration) == 0 ? g : NULL);
	while (!g->config.collect(g->config.data, &batch))
		continue;
	group_io_put_snapshot(&batch.snapshot, &s, true);
	int rc = store_write(g->store, &batch);

	store_batch_finish(&batch);
	raft_configuration_close(&s.configuration);
	if (rc != 0)
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "%s/store: cannot be written: %s", g->dir,
			 strerror(-rc));
	return rc;
}

enum action {
	LOOK,
	RECOVER,
	STORE
};

static int run(const struct group_config *config, enum action action,
	       struct group_log *out, char *errmsg)
{
	struct group *g;
	int rc = group_load(config, &g, errmsg);

	*out = (struct group_log){0};
	if (rc != 0)
		return rc;
	rc = look(g, out, errmsg);
	bool is_applied = rc == 0 && apply_rest(g) == 0;

	if (rc == 0 && action == RECOVER)
		rc = recover(g, errmsg);
	if (is_applied && action == STORE && ends_with_recovery(g, out))
		rc = replace_log(g, out, errmsg);
	group_release(g);
	if (rc != 0) {
		free(out->servers);
		*out = (struct group_log){0};
	}
	return rc;
}

int group_look(const struct group_config *config, struct group_log *out,
	       char errmsg[RING_ERRMSG_SIZE])
{
	return run(config, LOOK, out, errmsg);
}

int group_recover(const struct group_config *config, struct group_log *out,
		  char errmsg[RING_ERRMSG_SIZE])
{
	return run(config, RECOVER, out, errmsg);
}

int group_store_recovered(const struct group_config *config,
			  struct group_log *out, char errmsg[RING_ERRMSG_SIZE])
{
	return run(config, STORE, out, errmsg);
}
