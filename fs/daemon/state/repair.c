/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/repair.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/daemon/state/ballast.h"
#include "fs/daemon/state/state_impl.h"
#include "gossip/inquiry.h"

/* A repair adds this to the highest known start count. Starts that never reached the
 * log were counted only in the file `boot`, which may be lost, but other members may
 * have seen their numbers. */
#define BOOT_MARGIN 10000

static const struct state_wish no_options;

static int reopen_state_dir(const struct state_exam *e, struct opening *o,
			    char *errmsg)
{
	*o = (struct opening){.dir = e->state.dir, .wish = &no_options};
	o->errmsg = errmsg;
	o->fd = open(o->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return o->fd < 0 ? state_refuse_file(o, -errno, ".") : 0;
}

/* ---- Examining ---- */

/* Record the damage, unless worse damage is already known. */
static void record_damage(struct state_exam *e, enum state_damage damage,
			  const char *sentence)
{
	if (damage <= e->damage)
		return;
	e->damage = damage;
	snprintf(e->what, sizeof(e->what), "%s", sentence);
}

/* Return whether rc says something about a file. An error such as -ENOMEM, -EMFILE or
 * -EACCES says only that this process could not read it. */
static bool is_damage(int rc)
{
	return ring_is_damage(rc) || rc == -ENODATA || rc == -EISDIR ||
	       rc == -ELOOP || rc == -EBADMSG;
}

static bool is_unreadable(int rc)
{
	return rc == -EIO || rc == -EPROTONOSUPPORT;
}

static int examine_identity_and_boot(struct opening *o, struct state_exam *e)
{
	struct state *s = &e->state;
	int rc = state_read_identity(o, s);

	if (rc != 0 && !is_damage(rc))
		return rc;
	if (rc != 0) {
		e->is_unreadable |= is_unreadable(rc);
		record_damage(e, DAMAGE_COUNTERS,
			      rc == -ENOENT ? "the file 'identity' is missing"
					    : o->errmsg);
		s->cluster = s->node = (struct gossip_id){0};
		ring_log_owner(o->dir, &s->cluster, &s->node);
	}
	rc = state_read_boot(o, &s->boot);
	e->has_boot = rc == 0;
	if (!is_damage(rc))
		return rc;
	e->is_unreadable |= is_unreadable(rc);
	record_damage(e, DAMAGE_COUNTERS, o->errmsg);
	return 0;
}

/* Check the log and the store, and record any damage in e. Returns an error only if
 * they cannot be checked, as with -EACCES or -ENOSPC. */
static int examine_log(const struct opening *o, struct state_exam *e)
{
	struct state *s = &e->state;
	struct ring_log log;
	int rc = ring_check_log(o->dir, &s->cluster, &s->node, &log, o->errmsg);

	if (rc != 0 && !is_damage(rc))
		return rc;
	if (rc != 0) {
		const int salvage_rc =
			ring_salvage_log(o->dir, &s->cluster, &s->node, true);

		if (salvage_rc == -ENOMEM)
			return state_refuse_file(o, salvage_rc, "wal");
		e->is_unreadable |= is_unreadable(rc);
		e->branch = ring_witnessed_branch(o->dir);
		e->is_salvageable = salvage_rc == 0;
		e->is_correctable = !e->is_salvageable && e->peers.n == 0 &&
				    ring_correct_log(o->dir, &s->cluster,
						     &s->node, true) == 0;
		ring_find_bare_log(o->dir, &s->cluster, &s->node, &e->bare);
		record_damage(e, rc == -ESTALE ? DAMAGE_OUTDATED : DAMAGE_LOG,
			      o->errmsg);
		return 0;
	}
	e->is_alone = log.n_servers == 1 && log.servers[0].is_self;
	e->branch = log.branch;
	if (log.boot > s->boot) {
		record_damage(e, DAMAGE_COUNTERS,
			      "the file 'boot' is older than the log");
		s->boot = (uint32_t)log.boot;
		e->has_boot = false;
	}
	ring_log_finish(&log);
	return 0;
}

static int examine_place(const struct opening *o, struct state_exam *e)
{
	char bytes[FILE_MAX];
	size_t len;

	e->is_moved = state_was_moved(o);
	if (e->is_moved &&
	    state_read_file(o->fd, "place", bytes, &len) == -ENOMEM)
		return state_refuse_file(o, -ENOMEM, "place");
	return 0;
}

static void on_known_member(void *data, const char *address)
{
	state_peers_add(data, address);
}

static int examine(struct opening *o, struct state_exam *e)
{
	state_read_rejoin(o, &e->peers);
	gossip_known_members(o->dir, on_known_member, &e->peers);
	e->n_eligible = gossip_count_members_except(o->dir, "role", "client",
						    &e->knows_all_members);
	if (e->peers.n == 0)
		state_read_member(o->dir, &e->peers);
	int rc = examine_identity_and_boot(o, e);

	if (rc != 0)
		return rc;
	e->is_copy = state_has(o, "copied");
	e->has_left = state_has(o, "left");
	rc = examine_place(o, e);
	if (rc != 0)
		return rc;
	if (e->damage == DAMAGE_NONE && !e->is_copy && !e->has_left &&
	    !state_has_cluster(&e->state) && !state_has(o, "wal")) {
		record_damage(e, DAMAGE_REPAIRED,
			      "it has no log, and is in no cluster");
		return 0;
	}
	return examine_log(o, e);
}

/* Open the state directory, even if it is damaged. It must contain at least one
 * of a node's files. */
static int open_any_state(struct opening *o)
{
	static const char *const files[] = {
		"identity", "boot", "wal", "store", "gossip", "started", NULL};

	o->fd = open(o->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (o->fd < 0)
		return state_refuse(o, -errno, "'%.300s': %s", o->dir,
				    strerror(errno));
	int rc = state_check_owner(o);

	if (rc == 0)
		rc = state_refuse_old(o);
	if (rc == 0 && state_first_of(o->fd, files) == NULL)
		rc = state_refuse(o, -ENOENT,
				  "'%.300s' is not the state of a node",
				  o->dir);
	return rc;
}

int state_examine(const char *dir, struct state_exam *out,
		  char errmsg[RING_ERRMSG_SIZE])
{
	struct opening o = {.dir = dir, .wish = &no_options};

	o.errmsg = errmsg;
	*out = (struct state_exam){.state = {.lock_fd = -1}};
	int rc = open_any_state(&o);

	if (rc == 0)
		rc = state_take_lock(&o);
	if (rc >= 0) {
		out->state.lock_fd = rc;
		out->state.dir = xstrdup(dir);
		rc = examine(&o, out);
		if (rc != 0)
			state_exam_finish(out);
	}
	if (o.fd >= 0)
		close(o.fd);
	return rc;
}

void state_exam_finish(struct state_exam *e)
{
	state_peers_finish(&e->peers);
	state_close(&e->state);
}

int state_check_running(const char *dir, enum state_remedy *remedy,
			char errmsg[RING_ERRMSG_SIZE])
{
	struct opening o = {.dir = dir, .wish = &no_options, .remedy = remedy};
	struct state s = {0};

	*remedy = REMEDY_NONE;
	o.errmsg = errmsg;
	o.fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (o.fd < 0)
		return state_refuse_file(&o, -errno, ".");
	int rc = state_check_owner(&o);

	if (rc == 0)
		rc = state_read_identity(&o, &s);
	if (rc == -ENOENT)
		rc = state_refuse_missing(&o, "identity", "lock");
	if (rc == 0)
		rc = state_read_boot(&o, &s.boot);
	close(o.fd);
	if (rc != 0)
		return rc;
	rc = ring_check_open_log(dir, &s.cluster, &s.node, errmsg);
	*remedy = state_remedy_for_log(rc);
	return rc;
}

/* ---- Repairing ---- */

static int write_identity_and_boot(const struct opening *o,
				   const struct state *s)
{
	int rc = state_write_boot(o, s->boot + BOOT_MARGIN);

	assert(!gossip_id_is_zero(&s->node));
	return rc != 0 ? rc : state_write_identity(o, s);
}

int state_repair_identity_and_boot(const struct state_exam *e,
				   char errmsg[RING_ERRMSG_SIZE])
{
	struct state s = e->state;
	struct opening o;
	int rc = reopen_state_dir(e, &o, errmsg);

	assert(e->damage <= DAMAGE_COUNTERS);
	if (rc != 0)
		return rc;
	s.has_joined = !e->is_alone;
	rc = write_identity_and_boot(&o, &s);
	if (rc == 0 && unlinkat(o.fd, "copied", 0) < 0 && errno != ENOENT)
		rc = state_refuse_file(&o, -errno, "copied");
	close(o.fd);
	return rc;
}

int state_set_store_aside(const struct state_exam *e, char **aside,
			  char errmsg[RING_ERRMSG_SIZE])
{
	struct opening o;
	int rc = reopen_state_dir(e, &o, errmsg);

	assert(e->bare.is_whole);
	*aside = NULL;
	if (rc != 0)
		return rc;
	rc = state_move_aside(&o, "store", aside);
	close(o.fd);
	return rc;
}

/* Hard-link the file name into the directory `to`, or copy it if that fails. A missing
 * or unreadable file is skipped. */
static int link_or_copy(const struct opening *o, int to, const char *name)
{
	char bytes[FILE_MAX];
	size_t len = 0;

	if (linkat(o->fd, name, to, name, 0) == 0 ||
	    state_read_file(o->fd, name, bytes, &len) != 0)
		return 0;
	int rc = state_replace_file(to, name, bytes, len);

	return rc < 0 ? state_refuse_file(o, rc, name) : 0;
}

/* Put `identity` and `boot` into the directory `to` as well, so that recover-quorum can
 * open it as a state directory. */
static int copy_identity_and_boot(const struct opening *o, int to)
{
	int rc = link_or_copy(o, to, "identity");

	if (rc == 0)
		rc = link_or_copy(o, to, "boot");
	if (rc == 0 && fsync(to) < 0)
		rc = state_refuse_file(o, -errno, "identity");
	return rc;
}

static int move_files(const struct opening *o, int to, bool with_values)
{
	/* Move the log first. Files such as `left` and `copied` keep a daemon
	 * from using the log, so they must stay until the log is gone. */
	static const char *const names[] = {"wal",     "store", "store.old",
					    "started", "place", "left",
					    "copied",  NULL};
	int rc = 0;

	for (size_t i = 0; rc == 0 && names[i] != NULL; i++)
		rc = state_move_file(o, to, names[i]);
	return rc == 0 && with_values ? state_move_file(o, to, "gossip") : rc;
}

int state_set_aside(const struct state_exam *e, bool with_values, char **aside,
		    char errmsg[RING_ERRMSG_SIZE])
{
	const struct state s = {.node = e->state.node, .boot = e->state.boot};
	struct opening o;
	int rc = reopen_state_dir(e, &o, errmsg);

	*aside = NULL;
	if (rc != 0)
		return rc;
	int to = state_make_aside(&o, aside);

	if (to < 0) {
		close(o.fd);
		return to;
	}
	rc = copy_identity_and_boot(&o, to);
	if (rc == 0 && e->peers.n > 0)
		rc = state_write_rejoin(&o, &e->peers);
	/* Clear the cluster id in `identity` before moving the log. Otherwise, after a
	 * crash, the node that created the cluster would find neither a log nor
	 * `started`, and would bootstrap the same cluster again. */
	if (rc == 0)
		rc = write_identity_and_boot(&o, &s);
	if (rc == 0)
		rc = move_files(&o, to, with_values);
	close(to);
	close(o.fd);
	return rc;
}

/* ---- The record of the last repair ----
 *
 * The file's modification time is the time of the repair. The file is empty once the
 * repair is complete. */

#define RECORD "repaired"

/* A repair that runs out of space is tried again and again. Each attempt would leave a
 * folder damaged-N, and add BOOT_MARGIN to the start count. */
static int check_space(const struct opening *o)
{
	return ballast_would_fit(o->fd) ? 0 : -ENOSPC;
}

int state_record_repair(const struct state_exam *e, bool is_complete,
			char errmsg[RING_ERRMSG_SIZE])
{
	const char *text = is_complete ? "" : "begun\n";
	struct opening o;
	int rc = reopen_state_dir(e, &o, errmsg);

	if (rc != 0)
		return rc;
	rc = is_complete ? 0 : check_space(&o);
	if (rc == 0)
		rc = state_replace_file(o.fd, RECORD, text, strlen(text));
	close(o.fd);
	return rc < 0 ? state_refuse_file(&o, rc, RECORD) : 0;
}

struct state_repair_record state_last_repair(const char *dir)
{
	struct state_repair_record record = {0};
	char *path = xasprintf("%s/" RECORD, dir);
	struct stat st;

	if (stat(path, &st) == 0 && st.st_mtime > 0) {
		record.time_s = (uint64_t)st.st_mtime;
		record.is_complete = st.st_size == 0;
	}
	free(path);
	return record;
}
