/* SPDX-License-Identifier: MIT */
/* The process that stops commands. It prints nothing, and its main thread
 * touches no file but those of /proc.
 *
 *   runs -- a cause --> stops: SIGTERM -- all have ended --> gone
 *                         `-- its grace or the lease is over: SIGKILL --'
 *
 * descendants.h says which processes a command has, and when all have ended. */
#include "fs/cli/run/watchdog.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "fs/cli/run/descendants.h"
#include "fs/cli/run/lease.h"
#include "fs/cli/run/proc_tree.h"
#include "fs/front/silence.h"
#include "fs/herald/fence.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#include <utlist.h>

#define NEVER	    UINT64_MAX
#define TURN_MS	    1000 /* timeouts do not count the time of a suspend */
#define LOOK_MAX_MS 100	 /* between two looks at commands that stop */
#define STUCK_MS    1000 /* after SIGKILL: the rest hangs in the kernel */
#define FROZEN_MS   100	 /* a wait that is so late was no ordinary one */
#define REFRESH_MS  200	 /* to ask for the lease after that */
#define SETTLE_MS   5000 /* for a silent daemon to take the last results */
#define RESUME_MS   100	 /* between two looks at a verb that is suspended */
#define N_LOOKS	    3	 /* in a row, while the tree changes under them */
#define BATCH_MS    10	 /* between two reads of messages that come fast */
#define NICE	    (-10)

static const struct lease_reservation unreserved = {NEVER, NEVER};

struct command {
	pid_t pid, owner; /* owner 0: it has ended */
	struct descendants all;
	uint64_t timeout_ms;		   /* when its time is up */
	struct lease_reservation reserved; /* until its key is retaken */
	enum stop_cause cause;
	uint64_t stopped_ms, kill_ms;
	uint64_t killed_ms; /* when it got its first SIGKILL */
	bool is_gone;
	struct command *prev, *next;
};

struct watchdog {
	struct watchdog_config config;
	struct command *commands;
	struct proc_tree tree;
	bool is_tree_read; /* ... in this turn */
	struct lease_watch lease;
	bool has_lease;
	dev_t device; /* whose fence is to be held; 0: none */
	int fence;    /* -1: not held */
	int asked;  /* the first signal to end, for which a pool waits; or 0 */
	int ending; /* the signal for which all is stopped; or 0 */
	bool has_begun;	      /* a command has */
	bool is_hurried;      /* a silent daemon ends the verb */
	uint64_t look_ms;     /* when to look at the verb's processes */
	uint64_t released_ms; /* when a command last ended by itself */
	uint64_t
		batch_ms; /* until then, a message does not wake this process */
};

/* ---- The processes of a command ---- */

static bool is_pool(const struct watchdog *w)
{
	return w->config.verb->kind == SUPERVISOR_POOL;
}

/* Return the tree as it is in this turn. */
static struct proc_tree *tree_of(struct watchdog *w)
{
	for (int i = 0; i < N_LOOKS && !w->is_tree_read; i++) {
		proc_tree_read(&w->tree);
		w->is_tree_read = !w->tree.has_gaps;
	}
	w->is_tree_read = true;
	return &w->tree;
}

static void mark(struct watchdog *w, struct command *c)
{
	descendants_mark(&c->all, tree_of(w));
}

static void signal_marked(const struct watchdog *w, const struct command *c,
			  int signo)
{
	descendants_signal(&c->all, &w->tree, signo);
}

/* ---- Stopping ---- */

static void publish(const struct watchdog *w, const struct command *c,
		    unsigned bits)
{
	w->config.board->verdicts[c->pid] |= (unsigned char)bits;
	if (c->owner != 0)
		kill(c->owner, SIGCHLD);
}

/* Start stopping c by sending signo. signo is 0 if c was already signalled. */
static void stop(struct watchdog *w, struct command *c, enum stop_cause cause,
		 int signo)
{
	unsigned char none = STOP_NONE;

	if (c->cause != STOP_NONE)
		return;
	c->cause = cause;
	c->stopped_ms = boot_ms();
	c->kill_ms =
		cause == STOP_LEASE ? NEVER : c->stopped_ms + PROC_GRACE_MS;
	mark(w, c);
	/* The owner may have found that nothing is left. */
	c->is_gone = !atomic_compare_exchange_strong(
		&w->config.board->verdicts[c->pid], &none,
		cause | (proc_is_running(c->pid) ? VERDICT_INTERRUPTED : 0));
	if (c->is_gone)
		return;
	signal_marked(w, c, signo);
	signal_marked(w, c, SIGCONT);
	publish(w, c, 0);
}

static void stop_all(struct watchdog *w, enum stop_cause cause, int signo)
{
	for (struct command *c = w->commands; c != NULL; c = c->next)
		stop(w, c, cause, signo);
}

static void forget(struct watchdog *w, struct command *c)
{
	/* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): c is listed */
	DL_DELETE(w->commands, c);
	descendants_finish(&c->all);
	free(c);
}

static bool is_stopping(const struct command *c)
{
	return c->cause != STOP_NONE && !c->is_gone;
}

/* If the daemon is gone, all keys must be retaken in time. A further restart does
 * not extend their reservations. */
static void note_reservations(struct watchdog *w)
{
	if (!w->config.verb->holds_keys)
		return;
	struct lease_reservation r = lease_watch_reservation(&w->lease);

	for (struct command *c = w->commands; c != NULL; c = c->next) {
		c->reserved.term_ms = least(c->reserved.term_ms, r.term_ms);
		c->reserved.kill_ms = least(c->reserved.kill_ms, r.kill_ms);
	}
}

/* End c before its key can start elsewhere, even if it is stopping already. */
static void stop_unless_retaken(struct watchdog *w, struct command *c)
{
	if (boot_ms() < c->reserved.term_ms)
		return;
	stop(w, c, STOP_RESTART, SIGTERM);
	c->kill_ms = least(c->kill_ms, c->reserved.kill_ms);
}

/* Send SIGKILL where it is due. */
static void kill_late(struct watchdog *w, uint64_t lease_kill_ms)
{
	uint64_t now_ms = boot_ms();

	for (struct command *c = w->commands; c != NULL; c = c->next) {
		if (!is_stopping(c))
			continue;
		if (now_ms >= lease_kill_ms)
			c->kill_ms = least(c->kill_ms, now_ms);
		if (now_ms < c->kill_ms)
			continue;
		if (!is_pool(w))
			mark(w, c); /* a pool's groups need not wait for it */
		signal_marked(w, c, SIGKILL);
		c->killed_ms = least(c->killed_ms, boot_ms());
	}
}

/* Find the commands that are gone. Returns whether another look may find
 * more. */
static bool find_gone(struct watchdog *w)
{
	struct command *c, *next;
	bool is_unknown = false;

	DL_FOREACH_SAFE(w->commands, c, next)
	{
		enum descendants_state state =
			is_stopping(c) ? descendants_look(&c->all, tree_of(w))
				       : DESCENDANTS_RUN;
		bool is_stuck = is_stopping(c) && state != DESCENDANTS_ENDED &&
				c->killed_ms < boot_ms() - STUCK_MS;

		if (is_stuck) /* this look may have found others */
			signal_marked(w, c, SIGKILL);
		if (is_stuck || state == DESCENDANTS_ENDED) {
			c->is_gone = true;
			publish(w, c, VERDICT_GONE);
		}
		is_unknown |= state == DESCENDANTS_UNKNOWN;
		if (c->is_gone && c->owner == 0)
			forget(w, c);
	}
	w->is_tree_read = false;
	return is_unknown;
}

/* Return when to check c next. Most commands exit soon after their signal, so
 * the first checks are the most frequent. */
static uint64_t due_of(const struct command *c, const struct lease_deadlines *d)
{
	uint64_t now_ms = boot_ms(), kill_ms = least(c->kill_ms, d->kill_ms);

	if (c->cause == STOP_NONE)
		return least(least(c->timeout_ms, d->term_ms),
			     c->reserved.term_ms);
	if (c->is_gone)
		return NEVER;
	uint64_t last_ms = kill_ms <= now_ms ? c->kill_ms : c->stopped_ms;
	uint64_t waited_ms = now_ms - least(now_ms, last_ms);
	uint64_t look_ms = now_ms + least(1 + waited_ms / 4, LOOK_MAX_MS);

	return kill_ms > now_ms ? least(look_ms, kill_ms) : look_ms;
}

/* A subcommand that was asked to exit, and has no commands left, does not wait
 * for a hung daemon. After only its first signal, a pool does wait if it may
 * have results to report. */
static void mind_ending(struct watchdog *w, bool has_commands)
{
	bool has_results = w->has_begun && w->config.verb->holds_keys;
	int signo = w->ending != 0 || has_results ? w->ending : w->asked;
	bool is = signo != 0 && !has_commands;

	if (is && !w->is_hurried)
		silence_ends_at(has_results ? boot_ms() + SETTLE_MS : 0, signo);
	w->is_hurried = is;
}

/* Hold the fence, and read the lease, as long as any command lives. */
static void follow_commands(struct watchdog *w)
{
	bool is_any = false;

	for (const struct command *c = w->commands; c != NULL; c = c->next)
		is_any |= !c->is_gone;
	if (w->has_lease)
		lease_watch_want(&w->lease, is_any);
	if (is_any && w->fence < 0 && w->device != 0)
		w->fence = fence_hold(w->device);
	if (!is_any && w->fence >= 0) {
		close(w->fence);
		w->fence = -1;
	}
	mind_ending(w, is_any);
}

static struct lease_deadlines deadlines(struct watchdog *w)
{
	if (!w->has_lease)
		return (struct lease_deadlines){NEVER, NEVER, false};
	return lease_watch_deadlines(&w->lease);
}

/* Do what is due, and return the next deadline. */
static uint64_t advance(struct watchdog *w)
{
	struct lease_deadlines d = deadlines(w);
	struct command *c;

	if (d.has_ended)
		stop_all(w, STOP_DAEMON, SIGTERM);
	if (boot_ms() >= d.term_ms)
		stop_all(w, STOP_LEASE, SIGTERM);
	note_reservations(w);
	for (c = w->commands; c != NULL; c = c->next) {
		stop_unless_retaken(w, c);
		if (boot_ms() >= c->timeout_ms)
			stop(w, c, STOP_TIMEOUT, SIGTERM);
		if (c->cause == STOP_LEASE) /* even if the lease comes back */
			c->kill_ms = least(c->kill_ms, d.kill_ms);
	}
	kill_late(w, d.kill_ms);
	for (int i = 1; find_gone(w) && i < N_LOOKS; i++)
		continue;
	follow_commands(w);
	uint64_t due_ms = NEVER;

	for (c = w->commands; c != NULL; c = c->next)
		due_ms = least(due_ms, due_of(c, &d));
	return due_ms;
}

/* ---- Messages ---- */

static void add(struct watchdog *w, const struct watchdog_message *m)
{
	struct command *c = xcalloc(1, sizeof(*c));

	c->pid = m->pid;
	c->owner = m->owner;
	c->timeout_ms = m->timeout_ms != 0 ? boot_ms() + m->timeout_ms : NEVER;
	c->reserved = unreserved;
	c->kill_ms = c->killed_ms = NEVER;
	c->all = (struct descendants){.command = m->pid,
				      .worker = w->config.worker,
				      .is_pool = is_pool(w),
				      .tag = m->tag,
				      .verb_group = w->config.verb_group,
				      .session = w->config.session};
	w->has_begun = true;
	w->is_hurried = false;
	silence_ends_at(NEVER, 0);
	w->is_tree_read = false;
	DL_APPEND(w->commands, c);
	if (w->has_lease)
		lease_watch_report(&w->lease, &m->left);
	if (w->ending != 0) /* the worker had not heard of it yet */
		stop(w, c, STOP_SIGNAL, SIGTERM);
}

/* Two wake-ups for each command are a large part of the cost of a very short one.
 * So while commands end in quick succession, read their messages in batches. Any
 * other event ends the wait, and is handled after the messages. */
static void note_release(struct watchdog *w)
{
	uint64_t now_ms = boot_ms();

	if (now_ms < w->released_ms + BATCH_MS)
		w->batch_ms = now_ms + BATCH_MS;
	w->released_ms = now_ms;
}

/* Takes fd, which came with the message, or is -1. */
static void handle(struct watchdog *w, const struct watchdog_message *m, int fd)
{
	struct command *c;

	DL_SEARCH_SCALAR(w->commands, c, pid, m->pid);
	switch (m->request) {
	case WATCHDOG_LEASE:
		lease_watch_replace(&w->lease);
		note_reservations(w);
		lease_watch_set(&w->lease, &m->terms, fd);
		w->device = m->terms.ends_with_daemon ? m->device : 0;
		break;
	case WATCHDOG_START:
		if (w->fence < 0)
			w->fence = fd;
		else if (fd >= 0)
			close(fd);
		add(w, m);
		break;
	case WATCHDOG_RETAKEN:
		if (c != NULL)
			c->reserved = unreserved;
		break;
	case WATCHDOG_STOP:
		/* To many services a second SIGTERM means: do not clean up. */
		if (c != NULL)
			stop(w, c, STOP_ASKED,
			     w->ending == SIGTERM ? 0 : SIGTERM);
		break;
	case WATCHDOG_RELEASE:
		if (c != NULL && c->cause == STOP_NONE)
			note_release(w);
		if (c != NULL)
			forget(w, c);
		break;
	case WATCHDOG_ABANDON:
		DL_SEARCH_SCALAR(w->commands, c, owner, m->owner);
		if (c == NULL)
			break;
		c->owner = 0;
		stop(w, c, STOP_ASKED, SIGKILL);
		c->kill_ms = boot_ms();
		break;
	}
}

static void hear_messages(struct watchdog *w)
{
	struct watchdog_message m;
	int fd;

	while (fd_receive(w->config.messages, &m, sizeof(m), &fd) == sizeof(m))
		handle(w, &m, fd);
}

/* ---- Signals ---- */

static void tell_worker(const struct watchdog *w, int byte)
{
	write_all(w->config.asked, &(char){(char)byte}, 1);
}

static void end_urgently(struct watchdog *w, int signo)
{
	w->ending = signo;
	tell_worker(w, signo | SUPERVISOR_URGENT);
}

/* Return whether signo is for the command alone, which may take it as an order
 * to reload, or to reopen its log. */
static bool is_for_command(const struct watchdog *w, int signo)
{
	enum supervisor_kind kind = w->config.verb->kind;

	if (signo == SIGHUP)
		return kind == SUPERVISOR_SERVICE && w->commands != NULL;
	if (signo == SIGQUIT)
		return kind != SUPERVISOR_POOL && w->commands != NULL;
	return signo != SIGTERM && signo != SIGINT;
}

static void on_signal(struct watchdog *w, int signo, bool is_from_terminal)
{
	struct command *c = w->commands;

	if (is_for_command(w, signo)) {
		for (; c != NULL && !is_from_terminal; c = c->next)
			kill(c->pid, signo);
	} else if (is_pool(w) && w->asked == 0 && signo != SIGQUIT) {
		w->asked = signo;
		tell_worker(w, signo);
	} else if (is_pool(w)) {
		end_urgently(w, signo);
		stop_all(w, STOP_SIGNAL, SIGTERM);
	} else if (w->config.verb->kind == SUPERVISOR_JOB) {
		end_urgently(w, signo);
		stop_all(w, STOP_SIGNAL, is_from_terminal ? 0 : signo);
	} else {
		end_urgently(w, signo);
		if (c != NULL && !is_from_terminal) {
			mark(w, c);
			signal_marked(w, c, signo);
		}
	}
}

/* A worker that runs gets no SIGCONT. It may be ending, and a leak checker that
 * is just stopping it would wait for ever. */
static void continue_worker(const struct watchdog *w)
{
	if (proc_is_stopped(w->config.worker))
		kill(w->config.worker, SIGCONT);
}

/* The user's process was killed. The worker still finishes the keys whose
 * commands have succeeded. */
static void on_orphaned(struct watchdog *w)
{
	w->look_ms = 0; /* the worker may be stopped */
	close(w->config.signals);
	close(w->config.asked);
	w->config.signals = w->config.asked = -1;
	w->ending = SIGKILL;
	stop_all(w, STOP_SIGNAL, SIGTERM);
}

static void hear_signal(struct watchdog *w)
{
	unsigned char byte;

	if (read(w->config.signals, &byte, 1) != 1)
		on_orphaned(w);
	else
		on_signal(w, byte & ~WATCHDOG_FROM_TERMINAL,
			  (byte & WATCHDOG_FROM_TERMINAL) != 0);
}

/* ---- A verb that is suspended ---- */

/* A child that SIGSTOP has caught before it left the verb's group keeps the
 * worker in vfork(2). */
static void continue_starting(struct watchdog *w)
{
	proc_tree_read(&w->tree);
	for (size_t i = 1; i < w->tree.n; i++) {
		const struct proc_entry *e = &w->tree.all[i];

		if (w->tree.all[e->parent].pid == w->config.worker &&
		    e->group == w->config.verb_group)
			kill(e->pid, SIGCONT);
	}
}

/* Keep the worker running while the user's process is stopped, and tell it so.
 * The kernel reports a stop only to the parent, so it has to be looked for. */
static void mind_suspension(struct watchdog *w)
{
	pid_t parent = w->config.verb->parent;
	bool is = w->config.signals >= 0 &&
		  (proc_is_stopped(getppid()) ||
		   (parent != 0 && proc_is_stopped(parent)));
	bool was = atomic_exchange(&w->config.board->is_suspended, is);

	if (is != was)
		kill(w->config.worker, SIGCHLD);
	if (is)
		continue_worker(w);
	if (is && !was && is_pool(w))
		continue_starting(w);
}

/* Look at the verb's processes. */
static void look(struct watchdog *w)
{
	struct watchdog_board *board = w->config.board;
	bool is_orphaned = w->config.signals < 0;

	if (w->config.verb->holds_keys)
		mind_suspension(w);
	if (is_orphaned)
		continue_worker(w);
	w->look_ms = boot_ms() + (board->is_suspended ? RESUME_MS : TURN_MS);
	if (!w->config.verb->holds_keys && !is_orphaned)
		w->look_ms = NEVER;
}

/* ---- The loop ---- */

static uint64_t awake_ms(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000;
}

/* This process was frozen, as by `docker pause`, while its daemon may have kept
 * running. Do not stop commands because of a lease report from before the
 * freeze. */
static void catch_up(struct watchdog *w)
{
	struct lease_deadlines d = deadlines(w);
	uint64_t now_ms = boot_ms(), end_ms = now_ms + REFRESH_MS;

	if (now_ms >= d.term_ms)
		lease_watch_refresh(
			&w->lease,
			now_ms < d.kill_ms ? least(end_ms, d.kill_ms) : end_ms);
}

/* Wait until due_ms or an event, and handle the events. */
static void hear(struct watchdog *w, int children, uint64_t due_ms)
{
	bool is_batching = boot_ms() < w->batch_ms;
	bool is_busy = w->has_lease && (w->commands != NULL || is_batching);
	/* A stalled worker may yet start a command for a former daemon's key. */
	bool needs_mounts = is_busy || w->config.verb->holds_keys;
	struct pollfd p[] = {
		{.fd = w->config.signals, .events = POLLIN},
		{.fd = is_batching ? -1 : w->config.messages, .events = POLLIN},
		{.fd = children, .events = POLLIN},
		{.fd = is_busy ? w->lease.news : -1, .events = POLLIN},
		{.fd = needs_mounts ? w->lease.mounts : -1, .events = POLLPRI}};

	if (is_batching)
		due_ms = least(due_ms, w->batch_ms);
	uint64_t wait_ms = least(due_ms - least(due_ms, boot_ms()), TURN_MS);
	uint64_t late_ms = awake_ms() + wait_ms + FROZEN_MS;

	poll(p, sizeof(p) / sizeof(p[0]), due_ms == NEVER ? -1 : (int)wait_ms);
	w->is_tree_read = false;
	hear_messages(w);
	if (p[0].revents != 0)
		hear_signal(w);
	if (p[2].revents != 0)
		proc_hear_children(children);
	if (p[3].revents != 0 || p[4].revents != 0)
		lease_watch_hear(&w->lease);
	if (is_busy && awake_ms() > late_ms)
		catch_up(w);
}

/* Convert the worker's wait status to the subcommand's exit status. */
static int conclude(const struct watchdog *w, int status)
{
	if (WIFSIGNALED(status) || w->commands != NULL || w->config.signals < 0)
		proc_tree_kill(NULL, PROC_GRACE_MS);
	if (WIFSIGNALED(status))
		w->config.board->fatal_signal = WTERMSIG(status);
	return proc_exit_status(status);
}

int watchdog_run(const struct watchdog_config *config)
{
	static struct watchdog w; /* a thread uses it to the end */
	int children = proc_listen_to_children(), status;
	const char *path = config->verb->lease_path;

	w = (struct watchdog){
		.config = *config, .has_lease = path != NULL, .fence = -1};
	/* Commands may keep all processors busy. Only root may do this. */
	setpriority(PRIO_PROCESS, 0, NICE);
	fcntl(config->asked, F_SETFL, O_NONBLOCK);
	if (children < 0 ||
	    (w.has_lease &&
	     lease_watch_start(&w.lease, config->verb->dir, path) < 0)) {
		proc_tree_kill(NULL, PROC_GRACE_MS);
		return -1;
	}
	while (waitpid(config->worker, &status, WNOHANG) == 0) {
		if (boot_ms() >= w.look_ms)
			look(&w);
		hear(&w, children, least(advance(&w), w.look_ms));
	}
	hear_messages(&w);
	return conclude(&w, status);
}
