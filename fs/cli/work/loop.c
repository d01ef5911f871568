/* SPDX-License-Identifier: MIT */
/* The loop over recover/, in the correct order: watch, list, take, work, wait.
 * Every wait has a limit, after which the loop lists again.
 *
 * The end of the mount is noticed by IN_UNMOUNT, or, when an open descriptor
 * keeps the tree alive, by a change of the mount table. If the node keeps its
 * keys for some time without a daemon (--restart-grace), the loop then waits
 * for the next mount:
 *
 *   serves -> gone -> waits -> serves: take the held keys again
 *                       |----> too long: stop all commands, 69 */
#include "fs/cli/work/work_impl.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/progress.h"
#include "fs/cli/run/relay.h"
#include "fs/daemon/mount/mounts.h"
#include "gossip/base/util.h"
#include "fs/herald/fence.h"

#define RETURN_LOOK_MS 100   /* how often to check for the next daemon */
#define TAKE_AGAIN_MS  10000 /* for the new daemon to offer our keys */
#define TAKE_QUEUED_MS 3000  /* the same in a queue, which keeps them for 6 s */
#define PROGRESS_MS    1000
#define UNSEEN_MS      500	  /* one of our keys is invisible */
#define DEAF_MS	       250	  /* between two looks without inotify */
#define BACKLOG_MAX    (64 << 10) /* with more unread, no progress is shown */
#define LEASE_LOOK_MS  1000	  /* at most, between two reads of the lease */

struct ears {
	int asked, children, inotify, mounts; /* descriptors; asked: borrowed */
	int recover, owned, release, state;   /* inotify watches */
	int mount;			      /* mount id */
	/* recover/, open while workers wait: this attracts keys from other
	 * nodes. */
	int idle;
};

struct state {
	struct loop *loop;
	struct work *work;
	struct ears ears;
	struct progress progress;
	uint64_t progress_ms; /* time of the next update */
	bool has_output;      /* captures_fd() is readable */
	bool is_shown;	      /* ... the progress */
	bool stopped;	      /* ... all commands, because the daemon ends */
	uint64_t grace_ms;    /* how long the node keeps our keys */
	uint64_t return_ms;   /* deadline for the next daemon to serve */
	uint64_t again_ms;    /* deadline for it to offer our keys; or 0 */
};

/* ---- Event sources ---- */

static int watch(int fd, const char *dir, const char *name, uint32_t mask)
{
	char *path = xasprintf("%s/%s", dir, name);
	int wd = inotify_add_watch(fd, path, mask);
	int rc = wd < 0 ? -errno : wd;

	free(path);
	return rc;
}

static void close_fd(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

static int watch_tree(struct ears *e, const struct loop *l)
{
	const uint32_t arrives = IN_CREATE | IN_MOVED_TO;
	const char *dir = l->work.keys_dir;

	e->inotify = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	if (e->inotify < 0)
		return -errno;
	e->recover = watch(e->inotify, dir, "recover", arrives);
	if (e->recover < 0)
		return e->recover;
	int rc = l->is_for_one ? watch(e->inotify, dir, "done", arrives) : 0;
	if (rc < 0)
		return rc;
	e->state = watch(e->inotify, l->work.dir, "status/state", IN_MODIFY);
	if (e->state < 0)
		return e->state;
	/* A key that is in release/ may be cancelled, or be told to leave. */
	e->release = watch(e->inotify, dir, "release",
			   arrives | IN_MODIFY | IN_ATTRIB | IN_DELETE);
	if (e->release < 0)
		return e->release;
	e->owned = watch(e->inotify, dir, "owned", IN_DELETE | IN_MOVED_FROM);
	return e->owned < 0 ? e->owned : 0;
}

/* Open the session, or else watch the tree with inotify. If the user has no
 * instance or watch left, the loop does without, and looks often. 0 or a
 * negative errno. */
static int listen_to_tree(struct ears *e, struct loop *l)
{
	if (l->work.has_session)
		return session_open(l);
	close_fd(&e->inotify);
	int rc = watch_tree(e, l);

	if (rc < 0)
		close_fd(&e->inotify);
	return rc == -EMFILE || rc == -ENOSPC ? 0 : rc;
}

static void ears_finish(struct ears *e)
{
	close_fd(&e->children);
	close_fd(&e->inotify);
	close_fd(&e->mounts);
	close_fd(&e->idle);
}

/* 0 or a negative errno. */
static int ears_init(struct ears *e, struct loop *l, int asked)
{
	*e = (struct ears){asked, -1, -1, -1, -1, -1, -1, -1, l->mount, -1};
	e->children = proc_listen_to_children();
	if (e->children < 0)
		return e->children;
	/* The kernel reports changes since this open. */
	e->mounts = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
	return e->mounts < 0 ? -errno : listen_to_tree(e, l);
}

/* ---- Requests to end ---- */

static void hear_asked(struct state *s)
{
	unsigned char byte;
	ssize_t n = read(s->ears.asked, &byte, 1);

	if (n < 0)
		return;
	s->loop->is_over = s->work->is_ending = true;
	if (n == 0) {
		s->work->is_alone = true;
		s->ears.asked = -1; /* poll() ignores it */
	} else if (s->loop->asked == 0) {
		s->loop->asked = byte & ~SUPERVISOR_URGENT;
	}
	if (n == 0 || (byte & SUPERVISOR_URGENT)) {
		s->work->hurry = true;
	}
	/* The commands of shards would never end by themselves. */
	if (s->work->hurry || s->work->session.is_spread)
		jobs_stop(s->work, "it was stopped");
}

/* ---- The lease ---- */

/* Tell the supervisor how long the daemon that serves now keeps our keys. With
 * --restart-grace that can be longer than the lease. */
static void set_lease(struct state *s)
{
	uint64_t lease_ms = work_limit(s->work->dir, "lease_ms");

	s->grace_ms = work_limit(s->work->dir, "restart_grace_ms");
	uint64_t keep_ms = s->grace_ms > lease_ms ? s->grace_ms : lease_ms;
	uint64_t notice_ms = fence_notice_ms(keep_ms);

	supervisor_set_lease(&(struct lease_terms){
		.mount = s->ears.mount,
		.look_ms = least(keep_ms / 10 + 1, LEASE_LOOK_MS),
		.notice_ms = notice_ms,
		.kill_ms = notice_ms - notice_ms / 4,
		.ends_with_daemon = s->grace_ms == 0});
}

/* ---- Loss and return of the mount ---- */

/* Stop all commands. Their keys can only be given back if the tree is still
 * there. */
static void stop_all(struct state *s, const char *why)
{
	char *shown = cli_printable(s->work->dir);

	cli_say(s->work->verb, "'%s': %s", shown, why);
	free(shown);
	s->loop->is_over = s->work->is_ending = true;
	s->stopped = true;
	s->work->waits = false;
	jobs_stop(s->work, "its node stops");
}

/* Let the commands go on and wait for the next daemon. A command that still
 * runs after the grace works at the same time as the key's heir, so leave
 * enough of the grace for stopping the commands. */
static void wait_for_next(struct state *s)
{
	uint64_t ms = s->grace_ms > 2 * PROC_GRACE_MS
			      ? s->grace_ms - PROC_GRACE_MS
			      : s->grace_ms / 2;

	s->return_ms = boot_ms() + ms;
	s->work->waits = true;
	close_fd(&s->ears.inotify);
	close_fd(&s->ears.idle);
	jobs_drift(s->work);
	cli_say(s->work->verb,
		"the daemon is gone; its commands go on, and are stopped if no "
		"other daemon starts within %llu s",
		(unsigned long long)(ms + 999) / 1000);
}

/* If the next daemon serves, watch its tree. Returns whether it does. Its mount
 * may have the id of the former one, if no command has kept that in use. */
static bool has_returned(struct state *s)
{
	int mount = mounts_ring_at(s->work->dir);
	bool has = mount >= 0 && cli_is_state(s->work->dir, "ready") &&
		   listen_to_tree(&s->ears, s->loop) == 0;

	if (has)
		s->ears.mount = mount;
	return has;
}

static void mind_mount(struct state *s)
{
	if (!s->work->gone || s->stopped)
		return;
	if (!s->work->waits) {
		if (s->grace_ms == 0 || s->work->hurry)
			stop_all(s, "it was unmounted, or its daemon is dead");
		else
			wait_for_next(s);
	} else if (has_returned(s)) {
		s->work->gone = s->work->waits = false;
		set_lease(s);
		s->loop->offers.is_stale = true;
		s->again_ms =
			boot_ms() +
			(s->work->has_session ? TAKE_QUEUED_MS : TAKE_AGAIN_MS);
	} else if (boot_ms() >= s->return_ms) {
		stop_all(s, "no other daemon has come");
	}
}

/* Take back the keys of commands that went on without a daemon. */
static void mind_drifting(struct state *s)
{
	if (s->again_ms == 0 || s->work->gone)
		return;
	if (!(s->work->has_session ? session_take_again(s->loop)
				   : jobs_take_again(s->work))) {
		s->again_ms = 0;
	} else if (boot_ms() >= s->again_ms) {
		jobs_give_up_drifting(s->work);
		s->again_ms = 0;
	}
}

/* ---- Events ---- */

/* The daemon waits for the commands, for some seconds. */
static void look_at_state(struct state *s)
{
	if (!s->stopped && cli_is_state(s->work->dir, "stopping"))
		stop_all(s, "its daemon stops");
}

static void hear_event(struct state *s, const struct inotify_event *e)
{
	if (e->mask & (IN_UNMOUNT | IN_IGNORED)) {
		s->work->gone = true;
	} else if (e->mask & IN_Q_OVERFLOW) {
		s->loop->offers.is_stale = true;
		jobs_check(s->work, NULL);
	} else if (e->wd == s->ears.state) {
		look_at_state(s);
	} else if (e->wd != s->ears.owned && e->wd != s->ears.release) {
		s->loop->offers.is_stale |=
			!s->loop->is_for_one ||
			(e->len > 0 && strcmp(e->name, s->loop->what) == 0);
	} else if (e->len > 0) {
		jobs_check(s->work, e->name);
	}
}

static void hear_events(struct state *s)
{
	_Alignas(struct inotify_event) char room[16384];
	ssize_t n;

	while ((n = read(s->ears.inotify, room, sizeof(room))) > 0) {
		for (char *p = room; p < room + n;) {
			/* inotify(7) guarantees the alignment. */
			const struct inotify_event *e = (const void *)p;
			hear_event(s, e);
			p += sizeof(*e) + e->len;
		}
	}
}

static void look_at_mount(struct state *s)
{
	if (!s->work->gone && mounts_ring_at(s->work->dir) != s->ears.mount)
		s->work->gone = true;
}

/* Check everything again, in case an event was missed. */
static void look(struct state *s)
{
	s->loop->offers.look_ms = boot_ms() + s->loop->look_ms;
	s->loop->offers.is_stale = true;
	look_at_mount(s);
	if (s->work->gone || s->work->has_session)
		return;
	if (s->ears.inotify < 0) {
		listen_to_tree(&s->ears, s->loop);
		look_at_state(s);
	}
	jobs_check(s->work, NULL);
}

/* ---- Progress, on a terminal ---- */

static void read_progress(struct state *s)
{
	uint64_t now = boot_ms();
	json_t *document =
		s->work->gone ? NULL : work_status(s->work->keys_dir);

	s->progress_ms = now + PROGRESS_MS;
	if (s->work->queue != NULL) /* it counts its finishes by another name */
		json_object_set_new(
			document, "events",
			json_pack("{s:O?}", "finishes",
				  json_object_get(document, "succeeded")));
	if (document != NULL)
		progress_read(&s->progress, document, now);
	json_decref(document);
}

/* Show the progress on the last line; the next output overwrites it. */
static void show_progress(struct state *s)
{
	struct text line = {0};

	if (!s->loop->shows_progress)
		return;
	if (boot_ms() >= s->progress_ms)
		read_progress(s);
	if (captures_is_mid_line(s->work->captures) ||
	    relay_backlog() >= BACKLOG_MAX || supervisor_is_suspended())
		return;
	progress_put(&s->progress, &line);
	text_puts(&line, "\033[K\r");
	relay_put(line.base, line.len);
	s->is_shown = true;
	text_finish(&line);
}

static void hide_progress(struct state *s)
{
	if (s->is_shown)
		relay_put("\033[K", 3);
	s->is_shown = false;
}

/* ---- The loop ---- */

/* Keep recover/ open while workers wait. This tells the ring that they wait,
 * and it sends keys from nodes without workers (ringfs-tree.5). */
static void say_idle(struct state *s)
{
	bool idle = !s->work->has_session && take_is_idle(s->loop);

	if (!idle)
		close_fd(&s->ears.idle);
	if (!idle || s->ears.idle >= 0)
		return;
	char *path = xasprintf("%s/recover", s->work->dir);
	s->ears.idle = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	free(path);
}

static uint64_t next_due(struct state *s)
{
	uint64_t now = boot_ms(),
		 due = jobs_due(s->work, s->work->has_session
						 ? session_due(s->loop)
						 : take_due(s->loop));

	if (s->work->waits || s->again_ms != 0)
		due = due < now + RETURN_LOOK_MS ? due : now + RETURN_LOOK_MS;
	if (s->loop->shows_progress && s->progress_ms < due)
		due = s->progress_ms;
	return least(due, captures_due(s->work->captures));
}

static void hear_round(struct state *s)
{
	round_end(&s->work->round);
	jobs_hear(s->work);
	take_hear(s->loop);
	round_clear(&s->work->round);
}

/* Wait for events, unless there is more to take, and handle them. */
static void hear(struct state *s)
{
	const struct work *w = s->work;
	struct pollfd p[] = {
		{.fd = s->ears.asked, .events = POLLIN},
		{.fd = s->ears.children, .events = POLLIN},
		{.fd = s->ears.inotify, .events = POLLIN},
		{.fd = s->ears.mounts, .events = POLLPRI},
		{.fd = w->has_session ? w->session.ctl.news : w->round.over,
		 .events = POLLIN},
		{.fd = captures_fd(w->captures), .events = POLLIN}};

	say_idle(s);
	uint64_t now = boot_ms(), due = next_due(s);

	show_progress(s);
	poll(p, sizeof(p) / sizeof(p[0]), due > now ? (int)(due - now) : 0);
	hide_progress(s);
	s->has_output = p[5].revents != 0;
	if (p[0].revents)
		hear_asked(s);
	if (p[1].revents) {
		proc_hear_children(s->ears.children);
		jobs_reap(s->work);
	}
	if (p[2].revents)
		hear_events(s);
	if (p[3].revents)
		look_at_mount(s);
	if (p[4].revents && w->has_session)
		session_hear(s->loop);
	else if (p[4].revents)
		hear_round(s);
}

static int result(const struct state *s)
{
	const struct loop *l = s->loop;

	if (s->work->gone || s->stopped)
		return EX_UNAVAILABLE;
	if (l->status != EX_OK)
		return l->status;
	if (s->work->unsettled)
		return EX_TEMPFAIL;
	return l->once && s->work->failed ? 1 : EX_OK;
}

/* Decide how to go on after keys were settled. */
static void mind_settled(struct loop *l)
{
	struct work *w = &l->work;

	if (w->cannot_run && l->is_patient && !l->once)
		take_rest(l);
	else if (w->cannot_run || (l->is_single && w->n_done + w->n_given > 0))
		l->is_over = true;
	w->cannot_run = false;
}

static void advance_offers(struct state *s)
{
	if (s->work->is_unseen)
		take_look_in(s->loop, UNSEEN_MS);
	s->work->is_unseen = false;
	if (s->ears.inotify < 0)
		take_look_in(s->loop, DEAF_MS);
	if (s->work->gone && s->work->round.is_running)
		hear_round(s); /* it fails soon */
	mind_mount(s);
	mind_drifting(s);
	take_begin(s->loop);
	if (take_may(s->loop))
		take_next(s->loop);
	jobs_advance(s->work);
	round_begin(&s->work->round);
	mind_settled(s->loop);
}

static void advance_session(struct state *s)
{
	if (s->work->session.is_stopping && !s->stopped)
		stop_all(s, "its daemon stops");
	s->work->session.is_stopping = false;
	if (s->work->gone)
		session_close(s->loop);
	mind_mount(s);
	mind_drifting(s);
	session_rest(s->loop);
	jobs_advance(s->work);
	mind_settled(s->loop);
	session_advance(s->loop);
}

static int run(struct state *s)
{
	s->loop->offers.is_stale = true;
	s->loop->offers.look_ms = boot_ms() + s->loop->look_ms;
	look_at_mount(s); /* it may have gone before the watches were set */
	for (;;) {
		supervisor_beat();
		if (boot_ms() >= s->loop->offers.look_ms)
			look(s);
		captures_run(s->work->captures, s->has_output);
		if (s->work->has_session)
			advance_session(s);
		else
			advance_offers(s);
		if (s->loop->is_over && !jobs_left(s->work) &&
		    !s->work->round.is_running)
			return result(s);
		hear(s);
	}
}

int loop_run(struct loop *l, int asked)
{
	struct state s = {.loop = l, .work = &l->work};

	l->work.session = (struct session){.ctl = CHANNEL_CLOSED};
	int rc = ears_init(&s.ears, l, asked);

	l->work.captures = captures_create(&(struct captures_config){
		.dir = l->work.dir,
		.keeps = l->work.keeps_output,
		.is_quiet = l->work.pool != NULL && l->work.pool->is_quiet});
	if (rc == 0 && l->work.captures == NULL)
		rc = -errno;
	if (rc == 0 && !l->work.has_session)
		rc = round_init(&l->work.round, l->work.keys_dir);
	if (rc < 0) {
		cli_say(l->work.verb, "'%s': %s", l->work.keys_dir,
			strerror(-rc));
		rc = work_is_gone(rc) || rc == -ENOENT ? EX_UNAVAILABLE
						       : cli_status_of(rc);
	} else {
		set_lease(&s);
		l->offers.picker.max_attempts =
			work_limit(l->work.dir, "max_attempts");
		/* If the node dies, all its keys count as failed. */
		l->offers.may_wait = l->offers.picker.max_attempts > 1;
		rc = run(&s);
	}
	session_close(l);
	jobs_finish(&l->work);
	captures_destroy(l->work.captures);
	ears_finish(&s.ears);
	take_finish(l);
	/* What commands have written is not dropped for a slow reader. */
	if (!l->work.is_bare && !l->work.is_ending)
		relay_flush(asked);
	return rc;
}

int loop_supervise(struct loop *l, int (*work)(void *loop, int asked))
{
	char *path = work_path(l->work.dir, "status", "lease");
	const struct pool *pool = l->work.pool;
	int rc = supervise(
		&(struct supervisor_config){.verb = l->work.verb,
					    .kind = l->is_patient
							    ? SUPERVISOR_POOL
							    : SUPERVISOR_JOB,
					    .dir = l->work.dir,
					    .lease_path = path,
					    .holds_keys = true,
					    .parent = pool ? pool->parent : 0,
					    .deadline_ms = l->deadline_ms},
		work, l);

	free(path);
	return rc;
}
