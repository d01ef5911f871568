/* SPDX-License-Identifier: MIT */
/* leaders/: elections. The caller that has the lock of a file leads; there is
 * one leader at a time in the whole cluster. The contents say who leads, in
 * which term, and who waits. */
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fs/election/elect.h"
#include "fs/vfs/quota.h"
#include "fs/vfs/sharing.h"
#include "gossip/base/util.h"

static int lookup(struct tree *t, const struct node *at, const char *name,
		  uint64_t *id)
{
	const struct ring_election *e = ring_election(t->ring, name);

	(void)at;
	if (e == NULL)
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
		ids[(*n)++] = e->id;
	return ids;
}

static const char *name_of(struct tree *t, const struct node *at, uint64_t id)
{
	const struct ring_election *e = ring_election_id(t->ring, id);

	(void)at;
	return e != NULL ? e->name : NULL;
}

/* ---- Making and removing ---- */

/* The kernel raises the event for the creation by c. A caller that has shared its commit
 * can return late, so correct that event if the election is gone again. */
static void leave_event_to_kernel(const struct call *c)
{
	tree_forget(c->tree, TREE_LEADERS, c->name);
	if (c->id != 0 && ring_election(c->tree->ring, c->name) == NULL)
		tree_post(c->tree, TREE_LEADERS, c->name, HERALD_DELETE);
}

/* Handle the result of a creation. flock(1) opens the file with O_CREAT. If
 * another caller has just made the election, open that one, because a new lookup
 * might find it removed again. If the ring cannot be written, flock(2) must
 * report this, so the open succeeds with a file that has no election. */
static void on_made(struct call *c, int rc)
{
	bool reads =
		c->what == CALL_CREATE && (c->fi.flags & O_ACCMODE) == O_RDONLY;

	if (c->op.rc == -ENOSPC)
		quota_log_refusal(c->tree, c->uid, RING_ELECTIONS_MAX,
				  "elections");
	if (rc == -EEXIST && c->what == CALL_CREATE && !(c->fi.flags & O_EXCL))
		rc = 0;
	if (rc != 0 && reads && rc != -EEXIST && rc != -EINVAL)
		rc = 0;
	else if (lookup(c->tree, NULL, c->name, &c->id) != 0)
		c->id = c->op.got_id;
	if (rc == 0 && c->req != NULL)
		leave_event_to_kernel(c);
	if (rc == 0 && c->handle != NULL)
		elect_open(c->tree, c->handle, c->id,
			   c->id != 0 ? c->name : NULL);
	call_reply(c, rc);
}

static void set_op_to_make(struct call *c)
{
	c->op.type = RING_ELECT;
	c->op.uid = c->uid;
	c->op.as_owner = call_may_administer(c) == 0;
}

static void create(struct call *c)
{
	set_op_to_make(c);
	if (c->what == CALL_CREATE)
		sharing_commit(c, on_made);
	else
		call_commit(c, on_made);
}

static void on_removed(struct call *c, int rc)
{
	if (rc == 0)
		tree_forget(c->tree, TREE_LEADERS, c->name);
	call_reply(c, rc);
}

static void remove_election(struct call *c)
{
	int rc = lookup(c->tree, NULL, c->name, &c->op.id);

	if (rc != 0) {
		call_reply(c, rc);
		return;
	}
	c->op.type = RING_REMOVE;
	call_commit(c, on_removed);
}

/* ---- Contents ---- */

static void put_leader(const struct tree *t, const struct ring_candidate *c,
		       struct text *out)
{
	text_printf(out, "leader %s\nterm %" PRIu64 "\nvalue ",
		    tree_node_name(t, c->node), c->term);
	text_add(out, c->value, c->value_len);
	text_printf(out, "\nsince %" PRIu64 ".%06" PRIu64 "\n",
		    c->since_us / 1000000, c->since_us % 1000000);
}

static int render(struct tree *t, uint64_t id, struct text *out)
{
	const struct ring_election *e = elect_find(t, id);
	const struct ring_candidate *c = e != NULL ? e->candidates : NULL;

	if (c == NULL)
		text_puts(out, "leader \nterm \nvalue \nsince \n");
	for (; c != NULL && c->term != 0; c = c->next)
		put_leader(t, c, out);
	for (; c != NULL; c = c->next)
		text_printf(out, "waiting %s\n", tree_node_name(t, c->node));
	return 0;
}

static int attr(struct tree *t, uint64_t id, struct stat *st)
{
	const struct ring_election *e = elect_find(t, id);

	if (e != NULL && e->candidates != NULL)
		st->st_mtim = tree_time_of(e->candidates->since_us);
	return 0; /* even if it is gone: flock() reports that */
}

/* If the election was evicted since the lookup, ESTALE lets the kernel look up
 * the name again. A file that is open can still be reached through /proc.
 * The kernel retries only once, which is too little if scripts keep removing their lock
 * file. So a removed election is opened as if the removal had come later. */
static void open_election(struct call *c)
{
	const char *name = name_of(c->tree, NULL, c->id);

	if (name == NULL)
		name = elect_removed_name(c->tree, c->id);
	if (name == NULL && !elect_is_open(c->tree, c->id)) {
		call_reply(c, -ESTALE);
		return;
	}
	elect_open(c->tree, c->handle, c->id, name);
	call_reply(c, 0);
}

/* Several leaders may run on one node, so tell each which term is its own. */
static int render_for(struct tree *t, struct handle *h)
{
	uint64_t term = elect_term_of(h);
	int rc = handle_render(t, h);

	if (rc == 0 && term != 0)
		text_printf(&h->text, "own_term %" PRIu64 "\n", term);
	return rc;
}

static void read_election(struct call *c)
{
	int rc = elect_has_lost(c->handle) ? -ESTALE : 0;

	if (rc == 0 && c->offset == 0)
		rc = render_for(c->tree, c->handle);
	if (rc != 0)
		call_reply(c, rc);
	else
		call_reply_slice(c, &c->handle->text);
}

static void write_value(struct call *c, const char *bytes, size_t n, off_t off)
{
	(void)off;
	elect_write(c, bytes, n);
}

static int fsync_election(struct tree *t, struct handle *h)
{
	(void)t;
	return elect_has_lost(h) ? -ESTALE : 0;
}

/* ---- Extended attributes ---- */

static const char ttl[] = "user.ring.ttl", seats[] = "user.ring.seats";
static const char service[] = "user.ring.service";
static const char *const xattr_names[] = {ttl, seats, service, NULL};

static int xattr(fuse_req_t req, uint64_t id, const char *name,
		 struct text *out)
{
	struct tree *t = fuse_req_userdata(req);
	static const struct ring_election evicted = {.ttl_ms = RING_TTL_MS,
						     .n_seats = 1};
	const struct ring_election *e = elect_find(t, id);

	if (e == NULL && elect_name_of(t, id) == NULL)
		return -ENOENT;
	if (e == NULL)
		e = &evicted;
	if (strcmp(name, ttl) == 0)
		text_printf(out, "%" PRIu32, ring_ttl_ms(t->ring, e) / 1000);
	else if (strcmp(name, seats) == 0)
		text_printf(out, "%" PRIu32, e->n_seats);
	else if (strcmp(name, service) == 0)
		text_printf(out, "%d", e->is_service);
	else
		return -ENODATA;
	return 0;
}

static enum ring_op_type op_to_set(const char *name)
{
	if (strcmp(name, service) == 0)
		return RING_SET_SERVICE;
	return strcmp(name, ttl) == 0 ? RING_SET_TTL : RING_SET_SEATS;
}

/* Set the attribute c->name of the election id to c->op.token. */
static void commit_setting(struct call *c, uint64_t id)
{
	c->op = (struct ring_op){
		.type = op_to_set(c->name), .id = id, .token = c->op.token};
	call_commit(c, NULL);
}

static void on_remade(struct call *c, int rc)
{
	if (rc == 0 || rc == -EEXIST)
		commit_setting(c, c->op.got_id);
	else
		call_reply(c, rc);
}

/* Set user.ring.exit to "TERM STATUS". setxattr(2) does not tell which open file it is
 * called for, so the term identifies the leader. */
static int set_exit(const struct call *c, const struct ring_election *e,
		    const char *value, size_t len)
{
	char text[sizeof("18446744073709551615 255")] = "";
	char *end = NULL;

	if (len == 0 || len >= sizeof(text))
		return -EINVAL;
	memcpy(text, value, len);
	uint64_t term = strtoull(text, &end, 10);

	if (!isdigit((unsigned char)text[0]) || end[0] != ' ' ||
	    !isdigit((unsigned char)end[1]))
		return -EINVAL;
	unsigned long status = strtoul(end, &end, 10);

	if (end != text + len || status > UINT8_MAX)
		return -EINVAL;
	return elect_set_exit(c, e, term, (uint8_t)status);
}

static void set_xattr(struct call *c, const char *value, size_t len)
{
	const struct ring_election *e = elect_find(c->tree, c->id);
	const char *name = elect_name_of(c->tree, c->id);
	bool is_ttl = strcmp(c->name, ttl) == 0;
	bool is_service = strcmp(c->name, service) == 0;

	if (strcmp(c->name, "user.ring.exit") == 0) {
		call_reply(c, set_exit(c, e, value, len));
		return;
	}
	if (!is_ttl && !is_service && strcmp(c->name, seats) != 0) {
		call_reply(c, -EOPNOTSUPP);
		return;
	}
	if (is_service && (len != 1 || (value[0] != '0' && value[0] != '1'))) {
		call_reply(c, -EINVAL);
		return;
	}
	c->op.token = xattr_number(value, len) * (is_ttl ? 1000 : 1);
	if (e != NULL || name == NULL) {
		commit_setting(c, e != NULL ? e->id : c->id);
		return;
	}
	text_add(&c->note, name, strlen(name) + 1); /* outlives the open file */
	c->op.name = c->note.base;
	set_op_to_make(c);
	call_commit(c, on_remade);
}

/* ---- Events of the ring ---- */

/* Return the caller that has submitted name in a shared commit, or NULL. It holds
 * no directory lock that would keep the herald from repeating its event. */
static struct call *find_sharing_creator(struct tree *t, const char *name)
{
	for (struct call *c = call_waiting(t, name); c != NULL; c = c->next)
		if (c->retry != NULL && c->request.ops != NULL &&
		    c->dir->which == TREE_LEADERS && strcmp(c->name, name) == 0)
			return c;
	return NULL;
}

static void on_election(struct tree *t,
			const struct ring_election_change *change)
{
	const char *name = change->election->name;
	enum herald_what what = HERALD_MODIFY;
	struct call *creator = NULL;

	if (change->news == RING_ELECTION_MADE) {
		what = HERALD_CREATE;
		creator = find_sharing_creator(t, name);
	} else if (change->news == RING_ELECTION_REMOVED ||
		   change->news == RING_ELECTION_EVICTED) {
		what = HERALD_DELETE;
	}
	if (creator != NULL)
		creator->owes_create = true;
	else
		tree_post(t, TREE_LEADERS, name, what);
	elect_on_election(t, change);
}

static const struct files election_files = {
	.attr = attr,
	.render = render,
	.open = open_election,
	.read = read_election,
	.write = write_value,
	.setattr = xattr_accept,
	.fsync = fsync_election,
	.flock = elect_flock,
	.is_urgent = elect_is_urgent,
	.release = elect_release,
	.save = elect_save,
	.load = elect_load,
	.xattr_names = xattr_names,
	.xattr = xattr,
	.set_xattr = set_xattr,
};

const struct dir dir_leaders = {
	.which = TREE_LEADERS,
	.name = "leaders",
	.flags = DIR_WRITABLE | DIR_SHARED | DIR_HERALDED | DIR_DELAYED,
	.files = &election_files,
	.lookup = lookup,
	.list = list,
	.name_of = name_of,
	.create = create,
	.unlink = remove_election,
	.on_election = on_election,
	.on_status = elect_on_status,
	.on_flush = elect_tick,
	.finish = elect_finish,
	.save = elect_save_all,
	.load = elect_load_all,
	.is_busy = elect_is_busy,
};
