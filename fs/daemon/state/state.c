/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/state_impl.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/backup/backup.h"
#include "fs/daemon/state/location.h"
#include "fs/daemon/state/ballast.h"
#include "fs/log/log.h"
#include "gossip/base/apart.h"
#include "gossip/base/util.h"
#include "ring/recover/recover.h"

/* ---- Identity and number of starts ---- */

static int add_id(char bytes[FILE_MAX], int len, const char *key,
		  const struct gossip_id *id)
{
	char hex[GOSSIP_ID_SIZE];

	gossip_id_text(id, hex);
	return len + snprintf(bytes + len, (size_t)(FILE_MAX - len), "%s %s\n",
			      key, hex);
}

enum format {
	FOUNDED = '1', /* made by this node, or no cluster yet */
	JOINED = '2',
	FOUNDING = '3', /* made by this node, which has not served yet */
};

int state_write_identity(const struct opening *o, const struct state *s)
{
	char bytes[FILE_MAX];
	enum format format = s->has_joined   ? JOINED
			     : s->is_founder ? FOUNDING
					     : FOUNDED;
	int len = snprintf(bytes, sizeof(bytes), "format %c\n", format);

	len = add_id(bytes, len, "cluster", &s->cluster);
	len = add_id(bytes, len, "node", &s->node);
	len = scan_add_check(bytes, len);
	int rc = state_replace_file(o->fd, "identity", bytes, (size_t)len);
	return rc < 0 ? state_refuse_file(o, rc, "identity") : 0;
}

static int found(const struct opening *o, struct state *s)
{
	if (o->wish->is_client)
		return state_refuse(
			o, -EINVAL,
			"a client does not vote, so it cannot be the first "
			"node of a cluster; start another node without "
			"--client, and let this one --join it");
	state_unmark_member(o->dir);
	unlinkat(o->fd, STATE_REJOIN, 0);
	random_fill(&s->cluster, sizeof(s->cluster));
	s->is_founder = true;
	return 0;
}

int state_found(const struct opening *o, struct state *s)
{
	int rc = found(o, s);

	return rc < 0 ? rc : state_write_identity(o, s);
}

/* Check for a key: a node whose state was wiped must not start a cluster of its
 * own beside its former one (holes 22). */
static int check_key(const struct opening *o)
{
	const char *key = o->wish->key_file;

	if (o->wish->is_new ||
	    (key == NULL && faccessat(o->fd, "key", F_OK, AT_EACCESS) < 0))
		return 0;
	bool is_missing =
		key != NULL && access(key, F_OK) < 0 && errno == ENOENT;

	/* A member may have lost the key together with its state. */
	if (is_missing && state_check_member(o) < 0)
		return -EINVAL;
	if (is_missing)
		return state_refuse_with(
			o, REMEDY_CHOOSE, -EINVAL,
			"the key file '%.300s' does not exist; correct "
			"its path, or start a new cluster with --new, "
			"which creates it",
			key);
	return state_refuse_with(
		o, REMEDY_CHOOSE, -EINVAL,
		"this node has a secret key, '%.300s%s', but no "
		"state; join the cluster of that key with --join "
		"ADDR:PORT, or start a new cluster with --new",
		key != NULL ? key : o->dir, key != NULL ? "" : "/key");
}

static int make_identity(const struct opening *o, struct state *s)
{
	static const char *const lived[] = {"boot",    "wal",	 "store",
					    "started", "gossip", NULL};
	const char *because = state_first_of(o->fd, lived);
	int rc = 0;

	if (because != NULL)
		return state_refuse_missing(o, "identity", because);
	if (!o->wish->joins) {
		rc = check_key(o);
		if (rc == 0)
			rc = state_check_member(o);
		if (rc == 0)
			rc = found(o, s);
	}
	if (rc < 0)
		return rc;
	random_fill(&s->node, sizeof(s->node));
	return state_write_identity(o, s);
}

/* Return whether other nodes may depend on the id of a state without a cluster:
 * it has campaigned, voted, begun to join, or been repaired. */
static bool is_id_in_use(const struct opening *o)
{
	static const char *const used[] = {STATE_VOTE, "wal", "store",
					   "started", NULL};

	return state_first_of(o->fd, used) != NULL || state_has_aside(o);
}

/* Handle a state that was made to join a cluster, but never did. It may be part
 * of a disk image from which many machines start, so an unused id is replaced. */
static int found_late(const struct opening *o, struct state *s)
{
	if (!o->wish->joins && state_check_member(o) < 0)
		return -EINVAL;
	if (!o->wish->joins && !o->wish->is_new)
		return state_refuse_with(
			o, REMEDY_CHOOSE, -EINVAL,
			"the state in '%.300s' has joined no cluster yet; "
			"use --join ADDR:PORT, or start one with --new",
			o->dir);
	if (!is_id_in_use(o))
		random_fill(&s->node, sizeof(s->node));
	return o->wish->joins ? state_write_identity(o, s) : state_found(o, s);
}

/* The last start made a cluster, but failed before it served. Ignore that
 * cluster and its settings. */
static int begin_again(const struct opening *o, struct state *s)
{
	int rc = ring_remove_log(o->dir);

	if (rc == 0)
		rc = state_remove_restored(o);
	if (rc == 0 && unlinkat(o->fd, "started", 0) < 0 && errno != ENOENT)
		rc = -errno;
	if (rc < 0)
		return state_refuse_file(o, rc, "wal");
	s->cluster = (struct gossip_id){0};
	if (!o->wish->joins)
		rc = found(o, s);
	return rc < 0 ? rc : state_write_identity(o, s);
}

int state_read_identity(struct opening *o, struct state *s)
{
	char head[] = "format 1\ncluster ";
	char bytes[FILE_MAX];
	struct scan scan;
	int rc = state_load(o, "identity", bytes, &scan);

	if (rc < 0)
		return rc;
	if (scan.len > 7 && bytes[7] >= FOUNDED && bytes[7] <= FOUNDING)
		head[7] = bytes[7];
	s->has_joined = head[7] == JOINED;
	o->is_unserved = head[7] == FOUNDING;
	scan_word(&scan, head);
	scan_id(&scan, &s->cluster);
	scan_word(&scan, "\nnode ");
	scan_id(&scan, &s->node);
	scan_word(&scan, "\n");
	scan_check(&scan);
	return scan.bad ? state_refuse_damage(o, "identity", &scan) : 0;
}

/* Read the identity, or make it. A backup is read before anything is written,
 * so that a bad one leaves the state as it is. */
static int settle_identity(struct opening *o, struct state *s)
{
	int rc = state_read_identity(o, s);
	bool is_missing = rc == -ENOENT;

	if (rc < 0 && !is_missing)
		return rc;
	bool is_empty = !state_has_cluster(s) || o->is_unserved;
	bool awaits_vote = is_empty && o->wish->joins && o->wish->is_new;

	/* The options of a node that was repaired may be those with which it
	 * once founded its cluster. Only --restore on the command line, which
	 * implies is_new, asks for another one. */
	if (!is_missing && !state_has_cluster(s) &&
	    (o->wish->restore == NULL || !o->wish->is_new || awaits_vote))
		state_read_rejoin(o, &s->rejoin);
	if (s->rejoin.n > 0)
		return 0;
	if (o->wish->restore != NULL && !awaits_vote) {
		s->is_restored = is_empty;
		rc = is_empty ? state_read_backup(o) : state_check_restored(o);
		if (rc < 0)
			return rc;
	}
	if (is_missing)
		return make_identity(o, s);
	return state_has_cluster(s) ? 0 : found_late(o, s);
}

int state_read_boot(const struct opening *o, uint32_t *out)
{
	static const char *const lived[] = {"wal", "store", "started", "gossip",
					    NULL};
	char bytes[FILE_MAX];
	struct scan scan;
	uint64_t before = 0;
	int rc = state_load(o, "boot", bytes, &scan);

	if (rc == -ENOENT) {
		const char *because = state_first_of(o->fd, lived);
		if (because != NULL)
			return state_refuse_missing(o, "boot", because);
	} else if (rc < 0) {
		return rc;
	} else {
		scan_word(&scan, "boot ");
		before = scan_number(&scan);
		scan_word(&scan, "\n");
		scan_check(&scan);
		if (scan.bad || before >= UINT32_MAX)
			return state_refuse_damage(o, "boot", &scan);
	}
	*out = (uint32_t)before;
	return 0;
}

int state_write_boot(const struct opening *o, uint32_t boot)
{
	char bytes[FILE_MAX];
	int len = snprintf(bytes, sizeof(bytes), "boot %" PRIu32 "\n", boot);

	len = scan_add_check(bytes, len);
	int rc = state_replace_file(o->fd, "boot", bytes, (size_t)len);
	return rc < 0 ? state_refuse_file(o, rc, "boot") : 0;
}

static int count_start(const struct opening *o, struct state *s)
{
	int rc = state_read_boot(o, &s->boot);

	return rc < 0 ? rc : state_write_boot(o, ++s->boot);
}

/* Refuse a state that was marked as copied. Each start raises the boot count,
 * so without this a copy would some day pass for the newest life, and vote with
 * an old log. */
static int check_marks(const struct opening *o)
{
	if (faccessat(o->fd, "left", F_OK, AT_EACCESS) == 0)
		return state_refuse_with(
			o, REMEDY_REPAIR, -ESTALE,
			"the node whose state is in '%.300s' has "
			"left with --force",
			o->dir);
	if (faccessat(o->fd, "copied", F_OK, AT_EACCESS) < 0)
		return 0;
	return state_refuse_with(
		o, REMEDY_REPAIR, -ESTALE,
		"the state in '%.300s' was copied or restored: "
		"a later start of this node was in the cluster, or its "
		"machine was reverted to a snapshot",
		o->dir);
}

/* ---- The place of the state ---- */

static int put_place(const struct location *p, char bytes[FILE_MAX])
{
	int len = snprintf(bytes, FILE_MAX,
			   "files %016" PRIx64 "\nmachine %016" PRIx64 "\n",
			   p->files, p->machine);

	return scan_add_check(bytes, len);
}

/* Returns false if the file is missing or damaged. Then nothing proves that the
 * state is not a copy. */
static bool read_place(const struct opening *o, struct location *out)
{
	char bytes[FILE_MAX];
	struct scan scan = {.bytes = bytes};

	if (state_read_file(o->fd, "place", bytes, &scan.len) < 0)
		return false;
	scan_word(&scan, "files ");
	out->files = scan_hex(&scan, 16);
	scan_word(&scan, "\nmachine ");
	out->machine = scan_hex(&scan, 16);
	scan_word(&scan, "\n");
	scan_check(&scan);
	return !scan.bad;
}

/* Return whether the state is at another place than before. A state without a
 * log never is: a copy of it could not have lost anything. */
bool state_was_moved(const struct opening *o)
{
	struct location was, is;

	if (faccessat(o->fd, "wal", F_OK, AT_EACCESS) < 0 ||
	    faccessat(o->fd, "place", F_OK, AT_EACCESS) < 0)
		return false;
	location_look(o->fd, &is);
	return !read_place(o, &was) || !location_is_same(&was, &is);
}

/* Returns the length, or 0 if the kernel does not tell. */
static size_t read_boot_id(char out[FILE_MAX])
{
	size_t len = 0;
	int rc = state_read_file(AT_FDCWD, "/proc/sys/kernel/random/boot_id",
				 out, &len);

	return rc == 0 ? len : 0;
}

static bool has_boot_id(int dir_fd)
{
	char was[FILE_MAX], is[FILE_MAX];
	size_t len = 0;

	return state_read_file(dir_fd, "kernel", was, &len) == 0 &&
	       len == read_boot_id(is) && memcmp(was, is, len) == 0;
}

void state_trust_disk(struct state *s)
{
	char id[FILE_MAX];
	int fd = open(s->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	s->is_rebooted = false;
	if (fd < 0)
		return;
	if (!has_boot_id(fd))
		state_replace_file(fd, "kernel", id, read_boot_id(id));
	close(fd);
}

int state_settle(struct state *s, char errmsg[RING_ERRMSG_SIZE])
{
	struct opening o = {.dir = s->dir, .errmsg = errmsg};
	struct location was, is;
	char bytes[FILE_MAX];
	int rc = 0;

	o.fd = open(s->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (o.fd < 0)
		return state_refuse_file(&o, -errno, "place");
	location_look(o.fd, &is);
	if (!read_place(&o, &was) || was.files != is.files ||
	    was.machine != is.machine)
		rc = state_replace_file(o.fd, "place", bytes,
					(size_t)put_place(&is, bytes));
	if (rc < 0)
		rc = state_refuse_file(&o, rc, "place");
	s->is_moved = false;
	state_trust_disk(s);
	if (rc == 0 && s->is_founder) {
		s->is_founder = false;
		rc = state_write_identity(&o, s);
		/* Not earlier: if the start fails, the vote preserves the id. */
		if (rc == 0)
			unlinkat(o.fd, STATE_VOTE, 0);
	}
	close(o.fd);
	return rc;
}

struct mark {
	char dir[PATH_MAX], name[8];
};

static int make_mark(const void *arg)
{
	const struct mark *m = arg;
	int dir = open(m->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int fd = openat(dir, m->name,
			O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	int rc = fd < 0 || fsync(fd) < 0 || fsync(dir) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	if (dir >= 0)
		close(dir);
	return rc;
}

static void mark_state(const struct state *s, const char *name)
{
	struct mark m = {0};

	snprintf(m.dir, sizeof(m.dir), "%s", s->dir);
	snprintf(m.name, sizeof(m.name), "%s", name);
	int rc = apart_run(make_mark, &m, sizeof(m));
	if (rc != 0)
		log_warning("cannot create '%s/%s': %s", s->dir, name,
			    strerror(-rc));
}

void state_mark_copied(const struct state *s)
{
	mark_state(s, "copied");
}

void state_mark_left(const struct state *s)
{
	mark_state(s, "left");
}

int state_unmark_left(const struct state *s, char errmsg[RING_ERRMSG_SIZE])
{
	char *path = xasprintf("%s/left", s->dir);
	int rc = unlink(path) < 0 && errno != ENOENT ? -errno : 0;

	if (rc != 0)
		snprintf(errmsg, RING_ERRMSG_SIZE, "'%.300s': %s", path,
			 strerror(-rc));
	free(path);
	return rc;
}

int state_open(const char *dir, const struct state_wish *wish,
	       struct state *out, char errmsg[RING_ERRMSG_SIZE])
{
	static const char *const gossip[] = {"gossip", NULL};
	struct opening o = {.dir = dir,
			    .wish = wish,
			    .fd = -1,
			    .errmsg = errmsg,
			    .remedy = &out->remedy};

	assert(dir[0] == '/');
	*out = (struct state){.lock_fd = -1};
	int rc = state_open_dir(&o);
	if (rc == 0)
		rc = state_refuse_old(&o);
	if (rc < 0)
		goto out_fd;
	out->lock_fd = state_take_lock(&o);
	if (out->lock_fd < 0) {
		rc = out->lock_fd;
		goto out_fd;
	}
	ballast_release(o.fd);
	rc = check_marks(&o);
	if (rc == 0)
		rc = settle_identity(&o, out);
	if (rc == 0 && o.is_unserved)
		rc = begin_again(&o, out);
	if (rc == 0)
		rc = count_start(&o, out);
	if (rc == 0 && out->is_restored)
		rc = state_restore(&o, out);
	backup_destroy(o.backup);
	out->has_gossip = state_first_of(o.fd, gossip) != NULL;
	if (rc == 0 && !out->has_gossip && state_has(&o, "started"))
		log_warning("'%s/gossip' is missing; values and events that "
			    "only this node had may be lost",
			    dir);
	out->is_moved = state_was_moved(&o);
	out->is_rebooted = state_has(&o, "kernel") && !has_boot_id(o.fd);
	if (rc == 0) {
		out->dir = xstrdup(dir);
		state_guard(&o, out);
	} else {
		state_peers_finish(&out->rejoin);
		close(out->lock_fd);
		out->lock_fd = -1;
	}
out_fd:
	if (o.fd >= 0)
		close(o.fd);
	return rc;
}

int state_look(const char *dir, struct state *out,
	       char errmsg[RING_ERRMSG_SIZE])
{
	const struct state_wish none = {0};
	struct opening o = {.dir = dir,
			    .wish = &none,
			    .errmsg = errmsg,
			    .remedy = &out->remedy};

	*out = (struct state){.lock_fd = -1};
	int rc = state_open_existing(&o);
	if (rc == 0)
		rc = state_refuse_old(&o);
	if (rc == 0) {
		out->lock_fd = state_take_lock(&o);
		rc = out->lock_fd < 0 ? out->lock_fd : settle_identity(&o, out);
	}
	if (o.fd >= 0)
		close(o.fd);
	if (rc == 0)
		out->dir = xstrdup(dir);
	else if (out->lock_fd >= 0)
		close(out->lock_fd);
	return rc;
}

int state_join(struct state *s, const struct gossip_id *cluster,
	       char errmsg[RING_ERRMSG_SIZE])
{
	struct opening o = {.dir = s->dir, .errmsg = errmsg};

	o.fd = open(s->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (o.fd < 0)
		return state_refuse_file(&o, -errno, "identity");
	s->cluster = *cluster;
	s->has_joined = true;
	int rc = state_write_identity(&o, s);
	if (rc == 0) {
		unlinkat(o.fd, STATE_REJOIN, 0);
		unlinkat(o.fd, STATE_VOTE, 0);
	}
	close(o.fd);
	return rc;
}

/* Write the identity first: after a crash in between, a founder could not start
 * without a log. */
int state_renew(struct state *s, char errmsg[RING_ERRMSG_SIZE])
{
	struct opening o = {.dir = s->dir, .errmsg = errmsg};
	int rc = state_join(s, &s->cluster, errmsg);

	if (rc < 0)
		return rc;
	rc = ring_remove_log(s->dir);
	return rc < 0 ? state_refuse_file(&o, rc, "wal") : 0;
}

enum state_remedy state_remedy_for_log(int rc)
{
	if (!ring_is_damage(rc))
		return REMEDY_NONE;
	if (rc == -EIO)
		return REMEDY_DISK;
	return rc == -EPROTONOSUPPORT ? REMEDY_VERSION : REMEDY_REPAIR;
}

const char *state_remedy_lead_in(enum state_remedy remedy)
{
	switch (remedy) {
	case REMEDY_REPAIR:
		return "; ";
	case REMEDY_DISK:
		return "; check the disk, and ";
	case REMEDY_VERSION:
		return "; use that version, or ";
	default:
		return NULL;
	}
}

bool state_has_cluster(const struct state *s)
{
	static const struct gossip_id none;

	return memcmp(&s->cluster, &none, sizeof(none)) != 0;
}

void state_close(struct state *s)
{
	while (s->n_guard_fds > 0)
		close(s->guard_fds[--s->n_guard_fds]);
	close(s->lock_fd); /* this releases the lock */
	free(s->dir);
	state_peers_finish(&s->rejoin);
	*s = (struct state){.lock_fd = -1};
}
