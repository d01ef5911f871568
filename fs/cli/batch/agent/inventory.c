/* SPDX-License-Identifier: MIT */
/* The host's side of a survey (hosts/survey.c): describes this user's batches.
 *
 * ssh/bootstrap.sh runs `ringfs survey DIR STEM`. DIR is empty, or a temporary
 * directory that holds the binary. STEM begins the names of all work directories
 * of this user and host. */
#include <errno.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/nodes.h"
#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/hosts/job.h"
#include "fs/cli/batch/agent/keeper.h"
#include "fs/cli/batch/hosts/link.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/cli/batch/hosts/state.h"
#include "fs/cli/verb.h"
#include "fs/text/quote.h"
#include "gossip/base/util.h"

/* Exit after this long without a request. `top -S` sends one at least every hour. */
#define IDLE_MS	      (2 * HOUR_MS)
#define COMMAND_BYTES (64 << 10)

static void set_string(json_t *object, const char *name, const char *value)
{
	json_object_set_new(object, name, nodes_string(value, strlen(value)));
}

static void set_number(json_t *object, const char *name, long long value)
{
	json_object_set_new(object, name, json_integer(value));
}

static void set_command(json_t *batch, const struct job *job)
{
	struct text line = {0};

	for (size_t i = 0; i < job->arguments.n; i++) {
		text_puts(&line, i == 0 ? "ringfs " : " ");
		quote_for_shell(&line, job->arguments.at[i].base);
	}
	if (line.len > COMMAND_BYTES) {
		line.len = COMMAND_BYTES;
		text_puts(&line, "...");
	}
	text_add(&line, "", 1);
	set_string(batch, "command", line.base);
	text_finish(&line);
}

/* queue is NULL if the node is not running. */
static void set_progress(json_t *batch, const char *workdir,
			 const json_t *queue)
{
	struct state_progress p = queue != NULL ? state_progress_of(queue)
						: state_progress(workdir);

	set_number(batch, "items", p.n_items);
	set_number(batch, "done", p.n_done);
	set_number(batch, "failed", p.n_failed);
	set_number(batch, "running", nodes_number(queue, "running"));
	set_number(batch, "delayed", nodes_number(queue, "delayed"));
	json_object_set_new(
		batch, "rate",
		json_real(json_number_value(json_object_get(queue, "rate"))));
}

/* Copy the key list named `list` from status to batch. Keep only this queue's
 * keys, because a ring of `up` also has other queues. */
static void set_keys(json_t *batch, const json_t *status, const json_t *queue,
		     const char *list)
{
	const json_t *all = json_object_get(status, list);
	json_t *keys = json_array();

	for (size_t i = 0; queue != NULL && i < json_array_size(all); i++)
		if (strcmp(nodes_word(json_array_get(all, i), "queue"),
			   nodes_word(queue, "name")) == 0)
			json_array_append(keys, json_array_get(all, i));
	json_object_set_new(batch, list, keys);
}

static const char *state_name(const char *workdir, const json_t *status,
			      bool has_failures)
{
	enum batch_state state = state_read(workdir);

	if (state == STATE_FAILED || state == STATE_KEPT)
		return has_failures ? "failed" : "stopped";
	if (state == STATE_PAUSED ||
	    state_lock_holder(workdir, LOCK_KEEPER) == 0)
		return "stopped";
	if (strcmp(nodes_word(status, "state"), "ready") != 0)
		return "no-quorum";
	if (state_lock_holder(workdir, LOCK_CALLERS) != 0)
		return "attached";
	return state_lock_holder(workdir, LOCK_BLOCKED) != 0 ? "blocked"
							     : "detached";
}

static json_t *describe_batch(const char *workdir)
{
	char *node_dir = state_node_dir(workdir);
	json_t *status = instance_status(node_dir), *batch = json_object();
	struct job job;

	if (!job_load(workdir, &job))
		job = (struct job){0};
	const json_t *queue = instance_queue(status, job.queue);

	set_string(batch, "id", strrchr(workdir, '-') + 1);
	set_string(batch, "queue", job.queue);
	set_string(batch, "directory", job.dir);
	set_command(batch, &job);
	set_progress(batch, workdir, queue);
	set_string(
		batch, "state",
		state_name(workdir, status, nodes_number(batch, "failed") > 0));
	set_keys(batch, status, queue, "running_keys");
	set_keys(batch, status, queue, "retrying_keys");
	set_keys(batch, status, queue, "parked_keys");
	job_finish(&job);
	json_decref(status);
	free(node_dir);
	return batch;
}

static void add_batches(json_t *batches, const char *base, const char *stem)
{
	char *sibling = xasprintf("%s/%s-up", base, stem);
	struct strings workdirs = {0};

	keeper_remove_expired(sibling);
	workdir_list_others(sibling, &workdirs);
	for (size_t i = 0; i < workdirs.n; i++)
		if (state_read(workdirs.at[i].base) != STATE_NEW)
			json_array_append_new(
				batches, describe_batch(workdirs.at[i].base));
	strings_finish(&workdirs);
	free(sibling);
}

static bool is_same_dir(const char *a, const char *b)
{
	struct stat sa, sb;

	return stat(a, &sa) == 0 && stat(b, &sb) == 0 &&
	       sa.st_dev == sb.st_dev && sa.st_ino == sb.st_ino;
}

static void send_batches(struct frames *wire, const char *stem)
{
	const char *own = getenv("TMPDIR");
	json_t *batches = json_array();

	add_batches(batches, "/var/tmp", stem);
	if (!is_same_dir("/tmp", "/var/tmp"))
		add_batches(batches, "/tmp", stem);
	if (own != NULL && own[0] == '/' && !is_same_dir(own, "/tmp") &&
	    !is_same_dir(own, "/var/tmp"))
		add_batches(batches, own, stem);
	char *text = json_dumps(batches, JSON_COMPACT);

	if (text != NULL)
		frames_put(wire, FRAME_REPORT, text, strlen(text));
	free(text);
	json_decref(batches);
}

/* Returns false when the caller is gone. */
static bool serve(struct frames *wire, const char *stem)
{
	struct pollfd in = {wire->in, POLLIN, 0}, out = {wire->out, POLLOUT, 0};
	struct bytes_in body;
	enum frame type;

	if (frames_flush(wire) < 0)
		return false;
	if (wire->unsent.len > 0)
		return poll(&out, 1, IDLE_MS) != 0;
	int rc = poll(&in, 1, IDLE_MS) != 0 ? frames_fill(wire) : -ETIMEDOUT;

	while (frames_next(wire, &type, &body))
		send_batches(wire, stem);
	return rc == 0 || rc == -EAGAIN;
}

static int run_survey(int argc, char **argv)
{
	static struct frames wire = {.in = STDIN_FILENO, .out = STDOUT_FILENO};

	if (argc != 3)
		cli_usage("survey",
			  "only 'queues -S' and 'top -S' use this subcommand");
	/* Clean up first, so that nothing remains if this process is killed. */
	if (strstr(argv[1], "-survey.") != NULL) {
		unlink(workdir_path(argv[1], "ringfs"));
		rmdir(argv[1]);
	}
	buf_put(&wire.unsent, LINK_GREETING, strlen(LINK_GREETING));
	while (serve(&wire, argv[2]))
		continue;
	return EX_OK;
}

const struct cli_verb verb_survey = {.name = "survey", .main = run_survey};
