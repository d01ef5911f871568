/* SPDX-License-Identifier: MIT */
/* The agent runs on a host for as long as the caller is connected. It reports
 * the host's state, and executes the requests on its standard input. Nodes and
 * keepers outlive it. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/front/title.h"
#include "fs/cli/proc.h"
#include "fs/cli/batch/hosts/job.h"
#include "fs/cli/batch/agent/admission.h"
#include "fs/cli/batch/agent/keeper.h"
#include "fs/cli/batch/agent/sender.h"
#include "fs/cli/batch/hosts/basefile.h"
#include "fs/cli/batch/hosts/departure.h"
#include "fs/cli/batch/hosts/link.h"
#include "fs/cli/batch/hosts/net.h"
#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/cli/batch/hosts/standing.h"
#include "fs/cli/batch/hosts/state.h"
#include "fs/cli/verb.h"
#include "fs/text/item.h"

#define REPORT_MS 1000
/* Report interval just after the node has started, while voters are chosen. */
#define SOON_MS 100
/* Replaces SOON_MS while the node knows fewer than three voters. */
#define QUICK_MS  5
#define VOTING_MS 3000 /* how long the shorter report intervals apply */
/* The caller counts as gone after this much silence. */
#define SILENCE_MS    60000
#define BACKLOG_BYTES (1 << 20)

struct agent {
	/* Our work directory, and that of `up` or NULL. */
	const char *workdir, *up_workdir;
	/* The directories of report.own and report.standing; the second may be
	 * NULL. */
	char *own_dir, *standing_dir;
	const char *node_dir; /* own_dir or standing_dir, whichever is in use */
	struct frames wire;
	struct job job;
	struct report report;
	struct admission admission;
	/* Descriptors that hold the lock of workdir_enter(), and LOCK_CALLERS. */
	int entered, callers;
	/* A socket that reserves the port until the node starts. */
	int listener;
	unsigned port; /* the port for the node */
	bool moves;    /* the existing node must change to `port` */
	/* Options such as -j, as printed by ROLE_CHECKER. */
	char limits[WORKDIR_VALUE_SIZE];
	bool has_job, works, is_over, is_node_down;
	uint64_t heard_ms, report_ms, soon_ms;

	pid_t starter, reader; /* child processes; 0 if not running */
	/* The daemon's pid if workers were running at FRAME_START, or 0. Used
	 * to detect a restart. */
	pid_t busy_daemon;
	int starter_errors, reader_errors;
	/* The reader's stdin and stdout. Items are written without framing. */
	struct frames to_reader;
	bool has_asked, has_all_items;
	struct sender sender;
};

static void send_failure(struct agent *a, const char *why)
{
	frames_put(&a->wire, FRAME_FAILED, why, strlen(why));
}

static void warn_user(struct agent *a, const char *text)
{
	frames_put(&a->wire, FRAME_WARNING, text, strlen(text));
}

static void close_fd(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

/* Warn when the node of `up` that this batch uses has stopped. The keeper does
 * not restart such a node, because the user may have stopped it on purpose. */
static void warn_if_node_stopped(struct agent *a)
{
	bool was_down = a->is_node_down;

	a->is_node_down = a->works && a->node_dir == a->standing_dir &&
			  instance_pid(a->node_dir) == 0;
	if (a->is_node_down && !was_down)
		warn_user(a,
			  "its daemon has stopped, so it runs no commands; to "
			  "restart it, run 'ringfs up' with the ring's hosts");
}

static bool is_node_ready(const struct agent *a)
{
	return a->report.was_guest ? a->report.standing.is_ready
				   : a->report.own.is_ready;
}

static long long read_queue_count(const struct agent *a, const char *name)
{
	char *path = xasprintf("%s/mnt/queues/%s/status/%s", a->node_dir,
			       a->job.queue, name);
	long long n = cli_read_number(AT_FDCWD, path);

	free(path);
	return n;
}

/* Return 126 or 127 if this host cannot start the program, and items are waiting
 * in a queue that has no other workers. Otherwise return 0. */
static unsigned stranded_status(const struct agent *a)
{
	unsigned status = keeper_unable_status(a->workdir);

	return status != 0 && is_node_ready(a) &&
			       read_queue_count(a, "workers") == 0 &&
			       read_queue_count(a, "waiting") > 0
		       ? status
		       : 0;
}

static void send_report(struct agent *a)
{
	struct report *r = &a->report;
	struct buf b = {0};

	warn_if_node_stopped(a);
	instance_inspect(a->own_dir, &r->own, NULL);
	if (a->listener >= 0)
		r->own.port = a->port;
	if (a->standing_dir != NULL && !workdir_has(a->workdir, "options"))
		instance_inspect(a->standing_dir, &r->standing, NULL);
	r->lacks_room = a->works &&
			!instance_has_free_space(a->node_dir, WORK_FREE_MIB);
	r->has_other_caller = workdir_fd_lock_holder(a->callers) != 0;
	r->had_other_caller |= r->has_other_caller;
	r->was_guest = state_is_guest(a->workdir);
	r->is_closed = a->job.goal == GOAL_BATCH && is_node_ready(a) &&
		       keeper_is_closed(a->workdir, a->job.queue);
	if (a->job.resumes && !a->job.keeps_queue && !r->has_queue &&
	    r->conflict == CONFLICT_NONE &&
	    (r->own.is_ready || r->standing.is_ready))
		admission_find_queue(a->workdir,
				     r->own.is_ready ? a->own_dir
						     : a->standing_dir,
				     &a->job, r);
	if (a->works)
		r->command_status = stranded_status(a);
	snprintf(r->mount, sizeof(r->mount), "%s/mnt", a->node_dir);
	message_report(&(struct codec){.out = &b}, r);
	frames_put_buf(&a->wire, FRAME_REPORT, &b);
	uint64_t soon_ms = r->own.n_voters < 3 ? QUICK_MS : SOON_MS;

	a->report_ms =
		boot_ms() + (boot_ms() < a->soon_ms ? soon_ms : REPORT_MS);
}

/* ---- The first frame ---- */

static bool is_for_up(const struct agent *a)
{
	return strcmp(strrchr(a->workdir, '-'), "-up") == 0;
}

/* Set the directories of this host's nodes. login is the host's ssh
 * destination, or "" before FRAME_JOB has arrived. */
static void find_nodes(struct agent *a, const char *login)
{
	free(a->own_dir);
	free(a->standing_dir);
	if (is_for_up(a)) {
		a->own_dir = standing_dir(a->workdir, a->workdir, login);
	} else {
		a->own_dir = xstrdup(a->workdir);
		a->standing_dir =
			standing_dir(a->workdir, a->up_workdir, login);
	}
	a->node_dir = a->own_dir;
}

static void compute_host_id(struct agent *a)
{
	struct text all = {0};
	struct stat st = {0};

	cli_read_file(AT_FDCWD, "/proc/sys/kernel/random/boot_id", &all);
	if (stat(a->own_dir, &st) < 0)
		stat(a->workdir, &st);
	text_printf(&all, "%ju %ju", (uintmax_t)st.st_dev,
		    (uintmax_t)st.st_ino);
	item_digest(all.base, all.len, a->report.id);
	text_finish(&all);
}

/* Return whether a->port belongs to a stopped batch that is kept for
 * --retry-failed. When it resumes, its nodes look for each other at their old
 * ports. */
static bool is_port_of_kept_batch(const struct agent *a)
{
	struct strings others = {0};
	struct node_facts node = {0};

	workdir_list_others(a->workdir, &others);
	for (size_t i = 0; i < others.n && node.port != a->port; i++)
		if (state_read(others.at[i].base) == STATE_KEPT)
			instance_inspect(others.at[i].base, &node, NULL);
	strings_finish(&others);
	return node.port == a->port;
}

/* Choose and reserve the node's port. A node that has peers keeps its port if
 * possible, because they know it. Returns an error message, or NULL. */
static const char *reserve_port(struct agent *a)
{
	struct node_facts *node = &a->report.own;

	instance_inspect(a->own_dir, node, NULL);
	a->moves = node->port != 0 && node->n_members <= 1 &&
		   ((node->is_loopback && !a->job.is_loopback) ||
		    (a->job.is_port_given && node->port != a->job.port));
	a->port = node->port != 0 && !a->moves ? node->port : a->job.port;
	if (instance_pid(a->own_dir) != 0 && !a->moves)
		return NULL;
	a->listener = net_reserve(a->job.is_loopback, &a->port);
	if (a->listener < 0 && a->job.is_port_given) {
		a->port = a->job.port;
		a->listener = net_reserve(a->job.is_loopback, &a->port);
	}
	while (a->listener >= 0 && node->port == 0 && !a->job.is_port_given &&
	       is_port_of_kept_batch(a)) {
		close(a->listener);
		a->port++;
		a->listener = net_reserve(a->job.is_loopback, &a->port);
	}
	return a->listener < 0 ? "no port is free; name one with --port" : NULL;
}

static void send_warnings(struct agent *a)
{
	struct text lines = {0};
	char *rest = NULL;

	standing_warn(a->workdir, a->own_dir, &lines);
	text_add(&lines, "", 1);
	for (char *line = strtok_r(lines.base, "\n", &rest); line != NULL;
	     line = strtok_r(NULL, "\n", &rest))
		warn_user(a, line);
	text_finish(&lines);
}

static void handle_job(struct agent *a, struct bytes_in rest)
{
	char login[NODE_NAME_SIZE] = "";
	bool is_batch = a->job.goal == GOAL_BATCH;
	struct text stderr_text = {0};
	const char *error = NULL;
	char *advice = NULL;
	uint64_t caller_id = bytes_u64(&rest);

	a->has_job = true;
	if (is_batch)
		state_replace_agent(a->workdir, caller_id);
	bytes_copy(&rest, login, least(bytes_left(&rest), sizeof(login) - 1));
	find_nodes(a, login);
	if ((a->job.goal == GOAL_UP || a->job.goal == GOAL_STOP) &&
	    instance_is_orphan(a->own_dir)) {
		error = advice = standing_orphan_advice(a->own_dir);
	} else if (is_batch || a->job.goal == GOAL_UP) {
		if (!is_batch)
			send_warnings(a);
		keeper_remove_expired(a->workdir);
		error = instance_prepare(
			a->own_dir, is_batch,
			state_lock_holder(a->workdir, LOCK_KEEPER));
		if (error == NULL && is_batch) {
			a->admission = (struct admission){.workdir = a->workdir,
							  .job = &a->job,
							  .callers = a->callers,
							  .wire = &a->wire,
							  .report = &a->report,
							  .limits = a->limits};
			error = admission_run(&a->admission, &stderr_text);
		}
		if (error == NULL)
			error = reserve_port(a);
	}
	snprintf(a->report.error, WHY_SIZE, "%s", error != NULL ? error : "");
	text_finish(&stderr_text);
	free(advice);
	compute_host_id(a);
	net_addresses(&a->report.addresses);
	send_report(a);
}

/* ---- The node ---- */

static void handle_probe(struct agent *a, struct codec *c)
{
	struct probe p = {0};
	struct buf b = {0};

	message_probe(c, &p);
	net_probe(&p);
	message_probe(&(struct codec){.out = &b}, &p);
	frames_put_buf(&a->wire, FRAME_PROBED, &b);
}

static void start_node(struct agent *a, struct codec *c)
{
	struct instance_config config = {.port = a->port,
					 .moves = a->moves,
					 .is_batch = a->job.goal == GOAL_BATCH,
					 .is_loopback = a->job.is_loopback};
	int ends[2];

	message_start(c, &config.start);
	if (c->in.bad || a->starter != 0 || pipe2(ends, O_CLOEXEC) < 0) {
		send_failure(a, "cannot start the node");
		return;
	}
	enum batch_state state = state_read(a->workdir);

	if (config.is_batch && (state == STATE_NEW || state == STATE_KEPT))
		state_move(a->workdir, STATE_PAUSED);
	close_fd(&a->listener);
	if (config.start.is_guest && a->standing_dir != NULL) {
		a->node_dir = a->standing_dir;
		config = (struct instance_config){.is_restart = true};
		state_set_guest(a->workdir,
				a->job.keeps_queue ? "" : a->job.queue,
				a->node_dir);
	}
	/* Stop the keeper before replacing a ring. It would restart the old
	 * node, which would delay the new one while it waits for a quorum. */
	if (config.start.replaces[0] != '\0') {
		keeper_pause(a->workdir);
		keeper_stop(a->workdir);
	} else if (a->job.goal == GOAL_BATCH) {
		keeper_start(a->workdir, a->node_dir, a->job.queue);
	}
	a->busy_daemon = state_lock_holder(a->workdir, LOCK_WORKERS) != 0
				 ? instance_pid(a->node_dir)
				 : 0;
	a->starter = instance_start(a->node_dir, &config, ends[1]);
	a->starter_errors = ends[0];
	close(ends[1]);
}

static void reap_starter(struct agent *a)
{
	struct text stderr_text = {0};
	int status =
		workdir_wait_child(a->starter, a->starter_errors, &stderr_text);

	a->starter_errors = -1;
	a->starter = 0;
	a->soon_ms = boot_ms() + VOTING_MS;
	if (a->busy_daemon != 0 && a->busy_daemon != instance_pid(a->node_dir))
		warn_user(a, "its node had to restart to change its address or "
			     "role, so its running commands start again");
	if (status == 0 && a->job.goal == GOAL_BATCH)
		keeper_start(a->workdir, a->node_dir, a->job.queue);
	if (status == 0 && a->job.goal == GOAL_UP)
		standing_remember(a->workdir, a->own_dir);
	send_report(a);
	if (status == 0)
		frames_put(&a->wire, FRAME_STARTED, NULL, 0);
	else
		send_failure(a, stderr_text.len > 0 ? stderr_text.base
						    : "the node did not start");
	text_finish(&stderr_text);
}

/* ---- The batch ---- */

static void start_working(struct agent *a)
{
	int rc = workdir_set(a->workdir, "limits", a->limits);

	if (rc == 0)
		rc = state_move(a->workdir, STATE_RUNNING);
	keeper_forget_unable(a->workdir);
	a->works = true;
	a->soon_ms = 0;
	keeper_start(a->workdir, a->node_dir, a->job.queue);
	keeper_wake(a->workdir);
	if (rc < 0)
		send_failure(a, strerror(-rc));
}

/* Postpone the batch's expiry. Also restart the workers if the keeper has died,
 * or if another `map` of the same batch has stopped or finished it. */
static void keep_working(struct agent *a)
{
	state_touch(a->workdir);
	if (a->works && (state_read(a->workdir) != STATE_RUNNING ||
			 state_lock_holder(a->workdir, LOCK_KEEPER) == 0))
		start_working(a);
}

/* Stop the commands. Send FRAME_STOPPED first, because they may take seconds to
 * exit. Leave them alone if only another caller has asked for them. */
static void stop_working(struct agent *a)
{
	bool may_stop = a->works || workdir_fd_lock_holder(a->callers) == 0;

	a->works = false;
	frames_put(&a->wire, FRAME_STOPPED, NULL, 0);
	frames_flush(&a->wire);
	if (a->report.conflict == CONFLICT_NONE && may_stop)
		keeper_pause(a->workdir);
}

/* Start the `map` that collects the results. Its stdin gets the body of
 * FRAME_READ with a length prefix, and then the items. */
static void start_reader(struct agent *a, struct bytes_in body)
{
	int in[2], out[2], errors[2];

	if (a->reader != 0 || pipe2(in, O_CLOEXEC) < 0 ||
	    socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, out) < 0 ||
	    pipe2(errors, O_CLOEXEC) < 0) {
		send_failure(a, "cannot start 'ringfs map'");
		return;
	}
	frames_enlarge_buffer(out[1]);
	frames_enlarge_buffer(a->wire.out);
	a->reader = job_spawn(&a->job, ROLE_READER, a->node_dir,
			      (int[]){in[0], out[1], errors[1]});
	close(in[0]);
	close(out[1]);
	close(errors[1]);
	fcntl(in[1], F_SETFL, O_NONBLOCK);
	fcntl(errors[0], F_SETFL, O_NONBLOCK);
	a->to_reader = (struct frames){.in = out[0], .out = in[1]};
	a->reader_errors = errors[0];
	buf_chunk(&a->to_reader.unsent, body.at, bytes_left(&body));
}

static void feed_reader(struct agent *a)
{
	struct frames *w = &a->to_reader;

	if (w->out < 0)
		return;
	if (frames_flush(w) < 0 || (w->unsent.len == 0 && a->has_all_items)) {
		close_fd(&w->out);
	} else if (w->unsent.len == 0 && !a->has_asked) {
		a->has_asked = true;
		frames_put(&a->wire, FRAME_MORE, NULL, 0);
	}
}

static void forward_messages(struct agent *a)
{
	char bytes[4096];
	ssize_t n = 0;

	while ((n = read(a->reader_errors, bytes, sizeof(bytes))) > 0)
		frames_put(&a->wire, FRAME_MESSAGE, bytes, (size_t)n);
	if (n == 0)
		close_fd(&a->reader_errors);
}

/* Send the lines of the worker's file `warnings` to the caller, and empty the
 * file. */
static void forward_warnings(struct agent *a)
{
	FILE *f = fopen(workdir_path(a->workdir, "warnings"), "r+e");
	char line[4096];

	if (f == NULL)
		return;
	if (flock(fileno(f), LOCK_EX | LOCK_NB) == 0) {
		while (fgets(line, sizeof(line), f) != NULL) {
			line[strcspn(line, "\n")] = '\0';
			warn_user(a, line);
		}
		(void)!ftruncate(fileno(f), 0);
	}
	fclose(f);
}

static void forward_results(struct agent *a)
{
	int rc = frames_fill(&a->to_reader), status = -1;

	frames_forward(&a->to_reader, &a->wire);
	if (rc == 0 || rc == -EAGAIN)
		return;
	if (a->reader > 0)
		waitpid(a->reader, &status, 0);
	a->reader = 0;
	forward_messages(a);
	frames_close(&a->to_reader);
	frames_put(&a->wire, FRAME_EXITED, &(uint8_t){proc_exit_status(status)},
		   1);
}

/* ---- The end ---- */

static bool remove_standing_node(const struct agent *a)
{
	if (!instance_stop(a->own_dir, STOP_ORDERLY))
		return false;
	instance_invalidate_state(a->own_dir);
	return workdir_remove(a->own_dir) == 0;
}

static void stop_starter(struct agent *a)
{
	if (a->starter <= 0)
		return;
	kill(-a->starter, SIGTERM);
	workdir_end_child(a->starter, SIGTERM);
	a->starter = 0;
}

static bool remove_everything(struct agent *a)
{
	stop_starter(a);
	if (a->job.goal == GOAL_REMOVE)
		standing_forget(a->own_dir);
	bool is_gone =
		strcmp(a->own_dir, a->workdir) == 0 || remove_standing_node(a);

	if (is_gone && a->job.goal == GOAL_REMOVE)
		is_gone = keeper_remove_guest_batches(a->workdir, a->own_dir);
	if (is_for_up(a))
		standing_remove_empty();
	return keeper_remove_batch(a->workdir) && is_gone;
}

/* Remove the work directory if no node was ever started in it. */
static void remove_if_unused(struct agent *a)
{
	bool is_up = is_for_up(a);

	if (a->starter != 0)
		reap_starter(a);
	if (workdir_fd_lock_holder(a->callers) != 0 ||
	    state_is_guest(a->workdir))
		return;
	if (workdir_has(a->own_dir, "state/started") ||
	    (is_up && (instance_was_member(a->own_dir) ||
		       instance_is_orphan(a->own_dir))))
		return;
	/* Removing the directory would break the login of another caller that
	 * is just connecting. `map` retries then, but `up` does not, so for
	 * `up` take the lock first. */
	if (!is_up || flock(a->entered, LOCK_EX | LOCK_NB) == 0 ||
	    errno != EWOULDBLOCK)
		remove_everything(a);
}

/* All results are printed. If other callers are connected, the last of them or the
 * keeper cleans up. Returns an error message, or NULL. */
static const char *finish_batch(struct agent *a, enum batch_state outcome)
{
	/* A node that restarts would wait for voters that are stopping. One that is new must
	 * complete its state, which is kept. */
	if (a->report.state != STATE_NEW)
		stop_starter(a);
	if (outcome == STATE_FAILED && a->starter != 0)
		reap_starter(a);
	if (!state_is_legacy(a->workdir))
		state_move(a->workdir, outcome);
	if (workdir_fd_lock_holder(a->callers) != 0)
		return NULL;
	if (outcome == STATE_FAILED && state_read(a->workdir) >= STATE_FAILED)
		return keeper_keep_for_retry(a->workdir)
			       ? NULL
			       : "its daemon did not stop";
	return remove_everything(a) ? NULL : "some files could not be removed";
}

/* Keep the caller from giving up on this host during a long step. */
static void report_now(void *data)
{
	struct agent *a = data;

	send_report(a);
	frames_flush(&a->wire);
}

/* After an error the job stays pending, so that the caller starts no workers. A host that
 * has reported an error before is excluded already. */
static void accept_job(struct agent *a)
{
	struct text stderr_text = {0};
	const char *error =
		admission_accept(&a->admission, report_now, a, &stderr_text);
	bool has_failed = error != NULL && a->report.error[0] == '\0';

	a->report.is_pending = has_failed;
	if (has_failed)
		snprintf(a->report.error, WHY_SIZE, "%s", error);
	send_report(a);
	if (has_failed)
		send_failure(a, error);
	text_finish(&stderr_text);
}

static void end_session(struct agent *a, enum ending how)
{
	struct text stderr_text = {0};
	const struct departure departure = {
		.dir = a->own_dir, .on_wait = report_now, .data = a};
	const char *why = NULL;

	if (how == END_LEAVE && !departure_leave(&departure, &stderr_text))
		why = workdir_last_line(&stderr_text);
	if (a->reader > 0)
		workdir_end_child(a->reader, SIGKILL);
	a->reader = 0;
	/* Leave the batch alone if this host has refused our job. */
	if (a->report.conflict != CONFLICT_NONE)
		how = END_DETACH;
	if (how == END_PAUSE)
		keeper_pause(a->workdir);
	/* Another batch may need other versions of the base files. */
	if (how == END_PAUSE && workdir_fd_lock_holder(a->callers) == 0)
		basefile_remove_all(a->workdir);
	/* Do not stop a daemon whose state directory was deleted: it may have
	 * the last copy of its keys in memory. */
	if (how == END_STOP && !instance_is_orphan(a->own_dir) &&
	    !instance_stop(a->own_dir, STOP_ORDERLY))
		why = "its daemon did not stop";
	if (how == END_KEEP || how == END_REMOVE)
		why = finish_batch(a, how == END_KEEP ? STATE_FAILED
						      : STATE_DELIVERED);
	else if (how < END_REMOVE)
		remove_if_unused(a);
	else if (why == NULL && !remove_everything(a))
		why = "some files could not be removed";
	if (why != NULL)
		send_failure(a, why);
	else
		frames_put(&a->wire, FRAME_ENDED, NULL, 0);
	a->is_over = true;
	text_finish(&stderr_text);
}

static void handle_end(struct agent *a, struct bytes_in body)
{
	enum ending how = (enum ending)bytes_u8(&body);

	if (bytes_u8(&body) != 0 && is_node_ready(a) &&
	    a->report.conflict == CONFLICT_NONE) {
		keeper_set_closed(a->workdir, a->job.queue, true);
		send_report(a);
	}
	end_session(a, how);
}

/* ---- The loop ---- */

static void handle_frame(struct agent *a, enum frame type, struct bytes_in body)
{
	struct codec c = {.in = body};

	if (type == FRAME_JOB && !a->has_job)
		message_request(&c, &a->job);
	if (c.in.bad || a->has_job == (type == FRAME_JOB)) {
		end_session(a, END_DETACH);
		return;
	}
	switch (type) {
	case FRAME_JOB:
		handle_job(a, c.in);
		break;
	case FRAME_PROBE:
		handle_probe(a, &c);
		break;
	case FRAME_START:
		start_node(a, &c);
		break;
	case FRAME_WORK:
		start_working(a);
		break;
	case FRAME_READ:
		start_reader(a, body);
		break;
	case FRAME_ITEMS:
		buf_put(&a->to_reader.unsent, body.at, bytes_left(&body));
		a->has_all_items = bytes_left(&body) == 0;
		a->has_asked = false;
		break;
	case FRAME_RECEIVED:
		/* The reader's stdin is closed after the last item, so send
		 * receipts over its stdout socket. If one is dropped, the next
		 * one replaces it. */
		frames_try_send(a->to_reader.in, type, body);
		break;
	case FRAME_PULL:
		frames_enlarge_buffer(a->wire.out);
		sender_start(&a->sender, body);
		break;
	case FRAME_ACCEPT:
		if (a->report.is_pending)
			accept_job(a);
		break;
	case FRAME_REOPEN:
		keeper_set_closed(a->workdir, a->job.queue, false);
		break;
	case FRAME_STOP:
		stop_working(a);
		break;
	case FRAME_END:
		handle_end(a, body);
		break;
	default:
		keep_working(a);
	}
}

static void read_requests(struct agent *a)
{
	int rc = frames_fill(&a->wire);
	struct bytes_in body;
	enum frame type;

	while (!a->is_over && frames_next(&a->wire, &type, &body))
		handle_frame(a, type, body);
	a->heard_ms = boot_ms();
	if (rc < 0 && rc != -EAGAIN && !a->is_over)
		end_session(a, END_DETACH);
}

static void poll_once(struct agent *a)
{
	bool is_behind = a->wire.unsent.len > BACKLOG_BYTES;
	bool is_sending = a->wire.unsent.len > 0;
	struct pollfd p[] = {
		{a->wire.in, POLLIN, 0},
		{a->starter_errors, POLLIN, 0},
		{is_sending ? -1 : a->to_reader.in, POLLIN, 0},
		{is_sending ? -1 : a->reader_errors, POLLIN, 0},
		{is_sending || a->sender.is_active ? a->wire.out : -1, POLLOUT,
		 0},
		{a->to_reader.unsent.len > 0 ? a->to_reader.out : -1, POLLOUT,
		 0}};

	poll(p, sizeof(p) / sizeof(p[0]),
	     boot_ms() < a->soon_ms ? QUICK_MS : SOON_MS);
	if (p[1].revents != 0)
		reap_starter(a);
	if (a->has_job && !is_behind)
		forward_warnings(a);
	if (p[2].revents != 0)
		forward_results(a);
	else if (p[3].revents != 0) /* stderr must not overtake results */
		forward_messages(a);
	if (p[0].revents != 0)
		read_requests(a);
	if (a->is_over)
		return;
	feed_reader(a);
	if (a->sender.is_active && a->wire.unsent.len == 0)
		sender_put(&a->sender, &a->wire);
	if (a->has_job && !is_behind && boot_ms() >= a->report_ms)
		send_report(a);
	if (frames_flush(&a->wire) < 0 || boot_ms() - a->heard_ms > SILENCE_MS)
		end_session(a, END_DETACH);
}

static bool is_workdir(const char *path)
{
	const char *name = strrchr(path, '/');
	const char *dash = name != NULL && strncmp(name, "/ringfs-", 8) == 0
				   ? strchr(name + 8, '-')
				   : NULL;

	return path[0] == '/' && dash != NULL && strchr(dash + 1, '-') != NULL;
}

static int run_agent(int argc, char **argv)
{
	static struct agent a = {
		.listener = -1, .starter_errors = -1, .reader_errors = -1};

	if (argc != 3 || !is_workdir(argv[1]))
		cli_usage("agent",
			  "only 'up', 'down' and 'map' use this subcommand");
	a.workdir = argv[1];
	a.up_workdir = argv[2][0] != '\0' ? argv[2] : NULL;
	a.entered = workdir_enter(a.workdir);
	a.callers = a.entered < 0 ? -1 : state_lock(a.workdir, LOCK_CALLERS);
	if (a.callers < 0) {
		cli_say("agent", "%s: %s", a.workdir, strerror(errno));
		return EX_OSERR;
	}
	workdir_program();
	title_enable();
	find_nodes(&a, "");
	unsetenv("NOTIFY_SOCKET");
	signal(SIGPIPE, SIG_IGN);
	signal(SIGHUP, SIG_IGN);
	a.wire = (struct frames){.in = STDIN_FILENO, .out = STDOUT_FILENO};
	a.to_reader = FRAMES_CLOSED;
	buf_put(&a.wire.unsent, LINK_GREETING, strlen(LINK_GREETING));
	fcntl(STDOUT_FILENO, F_SETFL, O_NONBLOCK);
	a.heard_ms = boot_ms();
	while (!a.is_over)
		poll_once(&a);
	close(a.callers);
	close(a.entered);
	while (frames_flush(&a.wire) == 0 && a.wire.unsent.len > 0 &&
	       poll(&(struct pollfd){STDOUT_FILENO, POLLOUT, 0}, 1, REPORT_MS) >
		       0)
		continue;
	return EX_OK;
}

const struct cli_verb verb_agent = {.name = "agent", .main = run_agent};
