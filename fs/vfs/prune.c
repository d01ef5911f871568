/* SPDX-License-Identifier: MIT */
#include "fs/vfs/prune.h"

#include <errno.h>
#include <limits.h>
#include <linux/fuse.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/sysmacros.h>
#include <sys/uio.h>
#include <unistd.h>

#include "fs/log/log.h"
#include "fs/callers/inspector.h"
#include "fs/vfs/journal.h"
#include "fs/vfs/vfs.h"
#include "fs/vfs/watchers_core.h"
#include "gossip/base/util.h"

#define NOTIFY_PRUNE 9 /* the headers of Debian 12 lack it */

enum {
	SLICE = 256, /* names in one sweep, which keeps the mount busy */
	/* Until a failed sweep is repeated, or a name that a prune has left is swept again. */
	RETRY_MS = 1000,
	/* Until a check without a result is repeated. The user may have had no inotify
	 * instance left. */
	CHECK_MS = 10000,
};

/* The names that the check looks up in the root, in this order. */
enum check_step {
	CHECK_WATCHED,
	CHECK_UNWATCHED,
	CHECK_PRUNE,
	N_CHECK_STEPS
};

#define CHECK_NAME ".ringfs-prune-%d"
/* Every daemon treats these node ids as files that are gone (node.c). */
#define CHECK_INO(step) ((UINT64_C(255) << 56) + 1024 + (step))

struct cached_name {
	uint64_t ino;	   /* if it is swept */
	uint64_t retry_ms; /* if it is swept; 0: it is not pruned yet */
	bool is_denied; /* the last request for it was a sweep's, and got ENOENT */
	UT_hash_handle hh;
	char name[];
};

static _Atomic pid_t helper_tid; /* 0: it is idle */

/* Returns whether the kernel knows the notification. */
static bool notify(const struct pruner *p, const uint64_t *inos, uint32_t n)
{
	struct {
		struct fuse_out_header head;
		uint32_t count, padding;
		uint64_t spare;
	} out = {{.len = (uint32_t)(sizeof(out) + n * sizeof(*inos)),
		  .error = NOTIFY_PRUNE},
		 .count = n};
	const struct iovec parts[] = {{&out, sizeof(out)},
				      {(void *)inos, n * sizeof(*inos)}};

	return writev(fuse_session_fd(p->tree->session), parts, 2) >= 0;
}

/* ---- Names ---- */

static struct cached_name *find_name(const struct pruner *p, const char *name)
{
	struct cached_name *c = NULL;

	HASH_FIND_STR(p->names, name, c);
	return c;
}

static struct cached_name *create_name(const char *name)
{
	size_t len = strlen(name);
	struct cached_name *c = xcalloc(1, sizeof(*c) + len + 1);

	memcpy(c->name, name, len);
	return c;
}

/* Takes c, which is in no table. */
static void destroy_name(struct pruner *p, struct cached_name *c)
{
	if (find_name(p, c->name) == NULL)
		journal_add(p->tree->journal, JOURNAL_WATCHERS, 0, c->name, 0);
	free(c);
}

bool prune_add_name(struct pruner *p, const char *name)
{
	if (p->support == PRUNE_ABSENT || strlen(name) > RING_NAME_MAX)
		return true;
	struct cached_name *c = find_name(p, name);

	if (c != NULL) {
		c->is_denied = false; /* the kernel may get a file again */
		return true;
	}
	if (prune_n_names(p) >= (size_t)2 * WATCHERS_NAMES_MAX)
		return false;
	c = create_name(name);
	HASH_ADD_STR(p->names, name, c);
	journal_add(p->tree->journal, JOURNAL_WATCHERS, 0, name, 1);
	return true;
}

size_t prune_n_names(const struct pruner *p)
{
	return HASH_COUNT(p->names);
}

static void clear_table(struct pruner *p, struct cached_name **table)
{
	for (const struct cached_name *c = *table; c != NULL; c = c->hh.next)
		journal_add(p->tree->journal, JOURNAL_WATCHERS, 0, c->name, 0);
	HASH_FREE_ALL(*table);
}

void prune_clear_names(struct pruner *p)
{
	journal_cork(p->tree->journal);
	clear_table(p, &p->names);
	clear_table(p, &p->swept);
	p->n_unanswered = 0;
	journal_uncork(p->tree->journal);
}

void prune_record(const struct pruner *p, struct journal *j)
{
	for (const struct cached_name *c = p->names; c != NULL; c = c->hh.next)
		journal_add(j, JOURNAL_WATCHERS, 0, c->name, 1);
	for (const struct cached_name *c = p->swept; c != NULL; c = c->hh.next)
		journal_add(j, JOURNAL_WATCHERS, 0, c->name, 1);
}

void prune_finish(struct pruner *p)
{
	HASH_FREE_ALL(p->names);
	HASH_FREE_ALL(p->swept);
}

/* ---- The helper ---- */

/* The helper's input. The path and each of the names end with a NUL. */
struct visit {
	dev_t device;
	bool is_done; /* the output */
	char path_and_names[];
};

bool prune_asks(fuse_req_t req)
{
	pid_t tid = fuse_req_ctx(req)->pid;

	return tid != 0 && tid == helper_tid;
}

/* Look up name in dir, without another request. Thread: a helper. */
static int look_up(int dir, const char *name, struct statx *st)
{
	return statx(dir, name,
		     AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH,
		     0, st);
}

/* Thread: a helper. */
static void look_up_names(void *visit, size_t size)
{
	struct visit *v = visit;
	const char *name = v->path_and_names;
	struct statx st;

	helper_tid = gettid();
	int dir = open(name, O_PATH | O_CLOEXEC);

	/* Another filesystem may cover ours. */
	v->is_done = dir >= 0 && look_up(dir, "", &st) == 0 &&
		     makedev(st.stx_dev_major, st.stx_dev_minor) == v->device;
	while (v->is_done && (name += strlen(name) + 1) < (char *)v + size)
		if (look_up(dir, name, &st) != 0 && errno == ENOENT)
			look_up(dir, name, &st);
	if (dir >= 0)
		close(dir);
	helper_tid = 0;
}

/* Thread: a helper. */
static void run_check(void *visit, size_t)
{
	const struct visit *v = visit;
	int watcher = inotify_init1(IN_CLOEXEC);
	char path[PATH_MAX];
	struct statx st;

	helper_tid = gettid();
	for (int step = 0; step < N_CHECK_STEPS; step++) {
		(void)snprintf(path, sizeof(path), "%s/" CHECK_NAME,
			       v->path_and_names, step);
		if (step != CHECK_WATCHED)
			look_up(AT_FDCWD, path, &st);
		else if (inotify_add_watch(watcher, path, IN_CREATE) < 0)
			break;
	}
	helper_tid = 0;
	if (watcher >= 0)
		close(watcher);
}

/* Takes visit, which begins with room for a struct visit. */
static void start_helper(struct pruner *p, struct buf *visit,
			 void (*run)(void *visit, size_t size),
			 void (*done)(void *pruner, const void *visit))
{
	p->n_visits++;
	inspector_start(p->tree->inspector,
			&(struct inspection){.uid = p->tree->uid,
					     .payload = visit->base,
					     .size = visit->len,
					     .run = run,
					     .done = done,
					     .data = p});
	free(visit->base);
}

/* Begin a struct visit of the mount's path with suffix. */
static struct buf visit_of(const struct pruner *p, const char *suffix)
{
	const struct tree *t = p->tree;
	const struct visit head = {.device = t->device};
	struct buf visit = {0};

	buf_put(&visit, &head, offsetof(struct visit, path_and_names));
	buf_put(&visit, t->mountpoint, strlen(t->mountpoint));
	buf_put(&visit, suffix, strlen(suffix) + 1);
	return visit;
}

/* ---- The check ---- */

/* The result comes with a FORGET. */
static void on_checked(void *pruner, const void *)
{
	struct pruner *p = pruner;

	p->n_visits--;
}

bool prune_answer_check(struct pruner *p, fuse_req_t req, const char *name)
{
	static const uint64_t inos[] = {CHECK_INO(CHECK_WATCHED),
					CHECK_INO(CHECK_UNWATCHED)};
	struct fuse_entry_param e = {0};
	char expected[NAME_MAX];
	int step = -1;

	do
		(void)snprintf(expected, sizeof(expected), CHECK_NAME, ++step);
	while (step < N_CHECK_STEPS && strcmp(name, expected) != 0);
	if (step == CHECK_PRUNE) {
		p->is_checking = notify(p, inos, 2);
		fuse_reply_err(req, EIO);
	} else if (step < CHECK_PRUNE) {
		p->is_checking = false;
		tree_attr_dir(p->tree, NULL, RING_TOP, &e.attr);
		e.ino = e.attr.st_ino = inos[step];
		fuse_reply_entry(req, &e);
	}
	return step < N_CHECK_STEPS;
}

static void end_check(struct pruner *p, bool has_passed)
{
	p->is_checking = false;
	p->support = has_passed ? PRUNE_WORKS : PRUNE_ABSENT;
	if (has_passed)
		return;
	prune_clear_names(p);
	log_warning("this kernel does not show whether recover/ is watched, so "
		    "every lookup of it counts as a watch");
}

/* ---- Sweeping ---- */

static void prune_swept(struct pruner *p)
{
	uint64_t retry_ms = boot_ms() + RETRY_MS;
	uint64_t inos[SLICE];
	uint32_t n = 0;

	for (struct cached_name *c = p->swept; c != NULL; c = c->hh.next) {
		if (c->retry_ms == 0)
			c->retry_ms = retry_ms;
		inos[n++] = c->ino;
		if (n == SLICE || c->hh.next == NULL) {
			notify(p, inos, n);
			n = 0;
		}
	}
}

static void on_swept(void *pruner, const void *visit)
{
	struct pruner *p = pruner;
	const struct visit *v = visit;

	p->n_visits--;
	p->is_sweeping = false;
	if (p->tree->draining)
		return;
	p->has_failed = v == NULL || !v->is_done || p->n_unanswered > 0;
	if (p->has_failed)
		p->rest_ms = boot_ms() + RETRY_MS;
	prune_swept(p);
}

bool prune_may_sweep(const struct pruner *p, uint64_t now_ms)
{
	return now_ms >= p->rest_ms && helper_tid == 0;
}

void prune_sweep(struct pruner *p)
{
	struct buf visit = visit_of(p, "/recover");

	p->n_unanswered = 0;
	for (const struct cached_name *c = p->names;
	     c != NULL && p->n_unanswered < SLICE; c = c->hh.next) {
		buf_put(&visit, c->name, strlen(c->name) + 1);
		p->n_unanswered++;
	}
	p->is_sweeping = true;
	start_helper(p, &visit, look_up_names, on_swept);
}

static struct cached_name *find_swept(const struct pruner *p, uint64_t ino)
{
	struct cached_name *c = NULL;

	HASH_FIND(hh, p->swept, &ino, sizeof(ino), c);
	return c;
}

static void remove_swept(struct pruner *p, struct cached_name *c)
{
	HASH_DEL(p->swept, c);
	destroy_name(p, c);
}

/* A missing name needs two answers, because we do not know what the kernel has cached:
 *
 *   cached    ENOENT                            EIO
 *   a file    drops it; the kernel asks again   the same, but some kernels keep the file
 *   no file   leaves a negative entry           leaves nothing
 *
 * So it gets ENOENT, and then EIO. If the ENOENT reaches the helper, that asks again.
 * The kernel also asks twice for a name that has another inode by now. */
void prune_answer_sweep(struct pruner *p, fuse_req_t req, const char *name,
			const struct fuse_entry_param *e)
{
	struct cached_name *c = find_name(p, name);
	struct cached_name *earlier = e != NULL ? find_swept(p, e->ino) : NULL;

	if (e == NULL && c != NULL && !c->is_denied) {
		c->is_denied = true;
		fuse_reply_err(req, ENOENT);
		return;
	}
	if (earlier != NULL)
		remove_swept(p, earlier);
	if (c != NULL) {
		HASH_DEL(p->names, c);
		p->n_unanswered -= p->n_unanswered > 0;
	}
	if (e == NULL) {
		if (c != NULL)
			destroy_name(p, c);
		fuse_reply_err(req, EIO);
		return;
	}
	if (c == NULL) {
		c = create_name(name);
		journal_add(p->tree->journal, JOURNAL_WATCHERS, 0, name, 1);
	}
	c->ino = e->ino;
	HASH_ADD(hh, p->swept, ino, sizeof(c->ino), c);
	pages_reply_entry(req, e);
}

/* A FORGET before the prune may be about an earlier entry. */
void prune_on_forget(struct pruner *p, fuse_ino_t ino)
{
	struct cached_name *c = find_swept(p, ino);

	if (c != NULL && c->retry_ms != 0)
		remove_swept(p, c);
	else if (p->is_checking && ino - CHECK_INO(0) < CHECK_PRUNE)
		end_check(p, ino == CHECK_INO(CHECK_UNWATCHED));
}

void prune_directory(struct pruner *p)
{
	uint64_t ino = tree_ino_of_dir(p->tree->dirs[TREE_RECOVER], RING_TOP);

	prune_swept(p);
	notify(p, &ino, 1);
}

/* ---- The run ---- */

/* A name that has outlasted its prune may be open, or no longer that of its inode. */
static void sweep_again(struct pruner *p, uint64_t now_ms)
{
	/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it is the head */
	while (p->swept != NULL && p->swept->retry_ms != 0 &&
	       now_ms >= p->swept->retry_ms) {
		prune_add_name(p, p->swept->name);
		remove_swept(p, p->swept);
	}
}

uint64_t prune_tick(struct pruner *p, uint64_t now_ms, bool is_needed)
{
	if (p->support == PRUNE_UNKNOWN) {
		p->support =
			notify(p, NULL, 0) ? PRUNE_UNCHECKED : PRUNE_ABSENT;
		if (p->support == PRUNE_ABSENT)
			prune_clear_names(p);
	}
	sweep_again(p, now_ms);
	if (p->support != PRUNE_UNCHECKED || !is_needed)
		return now_ms < p->rest_ms ? p->rest_ms : UINT64_MAX;
	if (now_ms >= p->check_ms) {
		struct buf visit = visit_of(p, "");

		p->check_ms = now_ms + CHECK_MS;
		start_helper(p, &visit, run_check, on_checked);
	}
	return p->check_ms;
}
