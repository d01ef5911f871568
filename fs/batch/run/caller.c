/* SPDX-License-Identifier: MIT */
/* The caller: the `map -S` process that the user started. It reads the items
 * and prints the results. This file does the I/O, and delivery.h makes the
 * decisions. */
#include "fs/batch/run/remote.h"

#include <signal.h>
#include <sysexits.h>
#include <unistd.h>
#include <xxhash.h>

#include "fs/batch/run/delivery.h"
#include "fs/batch/run/messages.h"
#include "fs/batch/hosts/basefile.h"
#include "fs/batch/hosts/fleet.h"
#include "fs/batch/hosts/job.h"
#include "fs/text/quote.h"

#define HINT_BYTES  400 /* a longer command line is not repeated in a message */
#define NOTICES_MAX 256 /* recent notices kept to detect duplicates */
/* Print at most this much in each iteration of the event loop, so that the next
 * result keeps arriving meanwhile. */
#define TURN_BYTES (256 << 10)

static struct {
	const char *verb;
	struct input *input;
	/* This tracker does not watch a queue. A task becomes COLLECTED when
	 * its result arrives. */
	struct tracker tracker;
	struct delivery delivery;
	struct printer printer;
	/* The reader's stderr, buffered until the earlier results are printed. */
	struct text messages;
	bool has_begun;	   /* a reader was chosen */
	bool is_refreshed; /* FRAME_REFRESHED has arrived */
	/* Why a host refused the job before a reader was chosen. */
	enum conflict conflict;
	struct notice {
		uint64_t hash;
		/* Serial number of the last reader that sent this notice. */
		size_t reader;
	} notices[NOTICES_MAX];
	size_t n_notices, n_readers;
} caller;

static struct tasks *const tasks = &caller.tracker.tasks;

static void hide_progress(void)
{
	tracker_erase_progress(&caller.tracker);
}

/* ---- Items and results ---- */

static void begin_reader(struct buf *body)
{
	const struct delivery *d = &caller.delivery;

	if (!caller.has_begun && !d->retries_failed &&
	    !d->plan->may_start_over && delivery_was_kept(d->plan))
		cli_say(caller.verb, "the results kept from the last run are "
				     "discarded and all items run again, "
				     "because --retry-failed was not given");
	caller.has_begun = true;
	caller.n_readers++;
	delivery_begin(&caller.delivery, body);
}

static bool put_next_items(struct buf *body)
{
	return delivery_put_next_items(&caller.delivery, caller.input->is_over,
				       body);
}

static bool put_next_receipt(struct buf *body)
{
	return delivery_put_next_receipt(&caller.delivery,
					 printer_demand(&caller.printer),
					 boot_ms(), body);
}

static size_t start_pull(struct bytes_in located, struct buf *request)
{
	return delivery_pull(&caller.delivery, located, request);
}

static uint64_t store_bytes(const void *bytes, size_t n)
{
	return spill_add(&caller.printer.spill, bytes, n);
}

static void print_result(struct task *task, const struct extent parts[N_PARTS])
{
	caller.tracker.outcomes.n_ends++;
	printer_add(&caller.printer, task, parts);
}

/* Print a notice from the reader. A reader that takes over repeats the notices
 * of earlier readers, so skip the first repetition of each. */
static void print_notice(struct bytes_in text)
{
	const struct notice now = {XXH3_64bits(text.at, bytes_left(&text)),
				   caller.n_readers};

	for (size_t i = 0; i < NOTICES_MAX; i++) {
		struct notice *old = &caller.notices[i];

		if (old->hash == now.hash && old->reader != now.reader) {
			*old = now;
			return;
		}
	}
	caller.notices[caller.n_notices++ % NOTICES_MAX] = now;
	hide_progress();
	cli_say(caller.verb, "%.*s", (int)bytes_left(&text),
		(const char *)text.at);
}

/* Tell the user what --fresh does to a batch that the hosts already have: it
 * joins one that is still running, but repeats one that finished while
 * detached. */
static void report_effect_of_fresh(struct bytes_in view)
{
	const struct plan *p = caller.delivery.plan;
	bool is_running = bytes_u8(&view) != 0, was_detached = false;

	for (size_t i = 0; i < p->n_hosts; i++)
		was_detached |= p->hosts[i].report.state == STATE_RUNNING;
	if (p->may_start_over && is_running)
		cli_say(caller.verb,
			"warning: the batch is still running, so this command "
			"joins it and reuses its results despite --fresh; to "
			"start over, press ^C and run the command again");
	else if (p->may_start_over && was_detached)
		cli_say(caller.verb, "the results of the detached run are "
				     "discarded and all items run again, "
				     "because --fresh was given");
}

static void on_frame(enum frame type, struct bytes_in body)
{
	if (type == FRAME_VIEW && !caller.delivery.has_view)
		report_effect_of_fresh(body);
	if (type == FRAME_MESSAGE)
		text_add(&caller.messages, body.at, bytes_left(&body));
	else if (type == FRAME_NOTICE)
		print_notice(body);
	else if (type == FRAME_REFRESHED)
		caller.is_refreshed = true;
	else
		delivery_handle_frame(&caller.delivery, type, body);
}

static bool has_printed_all(void)
{
	return printer_fd(&caller.printer) < 0;
}

static void prepare_poll(struct pollfd p[2])
{
	p[0] = (struct pollfd){caller.input->is_over ? -1 : caller.input->fd,
			       POLLIN, 0};
	p[1] = has_printed_all() ? (struct pollfd){STDOUT_FILENO, 0, 0}
				 : (struct pollfd){printer_fd(&caller.printer),
						   POLLOUT, 0};
}

/* Give up if a host refuses the job because of a conflict before a reader is
 * chosen. A later conflict only excludes that host. */
static void check_conflicts(struct plan *plan)
{
	for (size_t i = 0; i < plan->n_hosts && !caller.has_begun; i++) {
		if (plan->hosts[i].report.conflict == CONFLICT_NONE)
			continue;
		caller.conflict = (enum conflict)plan->hosts[i].report.conflict;
		plan_end(plan, END_DETACH, EX_TEMPFAIL);
	}
}

static int handle_io(const struct pollfd p[2])
{
	check_conflicts(caller.delivery.plan);
	if (p[0].revents != 0)
		input_read(caller.input, tasks);
	/* A closed output pipe is not an interruption if all results have been
	 * written. */
	if (p[1].events == 0 && p[1].revents != 0 &&
	    !(caller.input->is_over && tasks->n_in[TASK_COLLECTED] == tasks->n))
		return 128 + SIGPIPE;
	caller.printer.is_filling = delivery_is_receiving(&caller.delivery);
	if (delivery_is_halted(&caller.delivery))
		printer_skip(&caller.printer);
	printer_run(&caller.printer);
	if (has_printed_all() && caller.messages.len > 0) {
		hide_progress();
		write_all(STDERR_FILENO, caller.messages.base,
			  caller.messages.len);
		caller.messages.len = 0;
	}
	tracker_draw_progress(&caller.tracker, boot_ms());
	if (caller.tracker.status == 0 && has_printed_all())
		delivery_flushed(&caller.delivery);
	return caller.tracker.status;
}

/* ---- The job ---- */

static void add_variable(const char *verb, struct job *job, const char *name)
{
	if (getenv(name) == NULL || strchr(name, '=') != NULL)
		cli_usage(verb, "--env %s: no such variable is exported here",
			  name);
	char *pair = xasprintf("%s=%s", name, getenv(name));

	strings_add(&job->variables, pair, strlen(pair));
	free(pair);
}

void caller_digest_variables(const char *verb, const struct remote *r,
			     char out[ID_SIZE])
{
	struct job job = {0};

	for (size_t i = 0; i < r->variables.n; i++)
		add_variable(verb, &job, r->variables.words[i]);
	job_digest_variables(&job, out);
	job_finish(&job);
}

static void set_dir(struct job *job, const char *given)
{
	char *here = getcwd(NULL, 0);
	bool is_absolute = given != NULL && given[0] == '/';

	if (here == NULL && !is_absolute)
		cli_usage(caller.verb, "the working directory: %s",
			  strerror(errno));
	if (snprintf(job->dir, sizeof(job->dir), "%s%s%s",
		     is_absolute ? "" : here,
		     given != NULL && !is_absolute ? "/" : "",
		     given != NULL ? given : "") >= (int)sizeof(job->dir))
		cli_usage(caller.verb, "--workdir: the path is too long");
	free(here);
}

static void make_job(struct job *job, const struct cli *c,
		     const struct remote *r)
{
	set_dir(job, r->cwd);
	for (char *const *word = c->argv; *word != NULL; word++)
		strings_add(&job->arguments, *word, strlen(*word));
	for (size_t i = 0; i < r->variables.n; i++)
		add_variable(c->verb, job, r->variables.words[i]);
	for (size_t i = 0; i < r->base_files.n; i++)
		basefile_add(c->verb, job, r->base_files.words[i]);
}

/* Add what the hosts need to compare this job with the one that they have. */
static void add_job_digests(struct job *job, const struct batch *b)
{
	const char *slots =
		b->pool.slots.option != NULL ? b->pool.slots.option : "";
	char *command = template_queue_name(b->template, "", NULL);

	item_digest(command, strlen(command), job->command);
	item_digest(slots, strlen(slots), job->slots);
	job->retries_failed = b->retries_failed;
	job->queue_names_files = !job->keeps_queue && job->paths.n > 0;
	free(command);
}

/* Compute the batch ID, which ends the name of its work directories. Without
 * -Q, `queue` is already derived from the command and the current directory.
 * Batches with different --env values get different IDs, and run
 * independently. */
static void make_dir_id(const struct job *job, const char *queue,
			bool with_variables, char name[ID_SIZE])
{
	char variables[ID_SIZE] = "";

	if (with_variables)
		job_digest_variables(job, variables);
	char *all = xasprintf("%s%s/%s", queue, variables,
			      job->keeps_queue ? "" : job->dir);

	item_digest(all, strlen(all), name);
	name[FLEET_NAME_SIZE - 1] = '\0';
	free(all);
}

/* Set the queue's name, which may include a digest of the --basefile contents.
 * Two versions of such a file cannot coexist, so a new version reuses the work
 * directory. But it gets a new queue, so that a host that still runs the old
 * version cannot add results. */
static void set_queue(struct job *job, const char *queue, const char *dir_id)
{
	char files[ID_SIZE] = "";

	if (job->queue_names_files)
		job_digest_files(job, files);
	snprintf(job->queue, sizeof(job->queue), "%s%s%.4s%.12s", queue,
		 job->keeps_queue ? "" : "-", job->keeps_queue ? "" : dir_id,
		 files);
}

/* ---- Running ---- */

/* Run the batch on the hosts, and return the exit status. Older releases named
 * a batch without regard to --env and --basefile. If a host has the batch under
 * such a legacy name, connect again with that name. */
static int run_fleet(struct fleet *f, const char *queue)
{
	static char name[ID_SIZE];
	const struct plan unused = f->plan;
	struct job *job = &f->job;
	bool with_variables = !job->keeps_queue && job->variables.n > 0;

	f->dir_id = name;
	make_dir_id(job, queue, false, job->legacy_dir_id);
	for (;;) {
		make_dir_id(job, queue, with_variables, name);
		set_queue(job, queue, name);
		caller.conflict = CONFLICT_NONE;
		int status = fleet_run(f);

		if (caller.conflict == CONFLICT_LEGACY_DIR && with_variables)
			with_variables = false;
		else if (caller.conflict == CONFLICT_LEGACY_QUEUE &&
			 job->queue_names_files)
			job->queue_names_files = false;
		else
			return status;
		free(f->plan.hosts);
		f->plan = unused;
	}
}

static void print_retry_hint(const struct fleet *f)
{
	const struct strings *words = &f->job.arguments;
	struct text line = {0};

	text_puts(&line, f->job.retries_failed ? "ringfs map"
					       : "ringfs map --retry-failed");
	for (size_t i = 1; i < words->n; i++) {
		text_puts(&line, " ");
		quote_for_shell(&line, words->at[i].base);
	}
	text_add(&line, "", 1);
	char *shown = quote_string(line.base);

	/* A message escapes control characters, which changes the command. */
	if (f->plan.may_start_over || strlen(line.base) > HINT_BYTES ||
	    strcmp(shown, line.base) != 0)
		cli_say(f->verb,
			"to retry the failed items, run the same command "
			"with --retry-failed%s",
			f->plan.may_start_over ? " instead of --fresh" : "");
	else
		cli_say(f->verb,
			"to retry the failed items, with the whole input: %s",
			line.base);
	free(shown);
	cli_say(f->verb, "a retry also repeats any item whose output a host "
			 "has deleted to free disk space");
	text_finish(&line);
}

static bool keeps_files(const struct plan *p, const struct plan_host *h)
{
	if (p->ending == END_REMOVE && h->state == HOST_ENDED)
		return p->keeps_discard_record &&
		       h->report.discarded[0] != '\0';
	return h->may_have_files;
}

static const char *how_to_resume(const struct fleet *f)
{
	/* Running the same command would fail in the same way. */
	if (f->plan.status == EX_CONFIG)
		return "";
	bool has_old_results = f->plan.may_start_over && f->job.keeps_queue &&
			       !caller.is_refreshed;

	if (delivery_is_halted(&caller.delivery) && !has_old_results)
		return f->plan.may_start_over
			       ? "; it has halted, so replace --fresh with "
				 "--retry-failed to resume"
			       : "; it has halted, so run the same command "
				 "with --retry-failed to resume";
	return messages_how_to_resume(f->plan.may_start_over,
				      caller.is_refreshed);
}

static void report_leftovers(const struct fleet *f)
{
	bool is_kept = f->plan.ending == END_KEEP;
	bool is_done = f->plan.ending == END_REMOVE;
	struct text hosts = {0};

	logins_put_options(f->logins, &hosts);
	size_t options_len = hosts.len;

	for (size_t i = 0; i < f->logins->n; i++)
		if (keeps_files(&f->plan, &f->plan.hosts[i]))
			text_printf(&hosts, " %s", f->logins->at[i].host);
	plan_put_unlisted_voters(&f->plan, &hosts);
	if (is_kept)
		print_retry_hint(f);
	if (is_done && hosts.len > options_len)
		cli_say(f->verb,
			"some hosts could not be cleaned up, and may still "
			"have the batch's processes and files; to remove them: "
			"ringfs down --batch %s%.*s",
			f->dir_id, (int)hosts.len, hosts.base);
	if (!is_done && hosts.len > options_len &&
	    caller.conflict == CONFLICT_NONE)
		cli_say(f->verb,
			"the batch stays on its hosts%s; to drop it: ringfs "
			"down --batch %s%.*s",
			is_kept ? " for --retry-failed until it expires"
				: how_to_resume(f),
			f->dir_id, (int)hosts.len, hosts.base);
	text_finish(&hosts);
}

bool caller_has_hosts(const struct cli *c, const struct remote *r)
{
	bool has_hosts = remote_has_hosts(r);

	if (!has_hosts && (r->base_files.n + r->logins.port > 0 ||
			   r->cwd != NULL || r->logins.ssh != NULL))
		cli_usage(c->verb,
			  "--workdir, --basefile, --ssh and --port need -S");
	if (!has_hosts && r->logins.outage_ms != 0)
		cli_usage(c->verb, "--outage needs -S; for a mounted ring, see "
				   "'ringfs mount --lease'");
	if (has_hosts && c->given_mount != NULL)
		cli_usage(c->verb, "-S finds or creates its ring on the hosts; "
				   "leave out -m");
	return has_hosts;
}

int caller_run(struct cli *c, struct remote *r, const struct batch *b,
	       const char *queue, char *(*name_queue)(const struct cli *c))
{
	static const struct fleet_batch callbacks = {
		.prepare_poll = prepare_poll,
		.serve = handle_io,
		.begin = begin_reader,
		.put_next_items = put_next_items,
		.put_next_receipt = put_next_receipt,
		.on_frame = on_frame,
		.pull = start_pull,
		.before_message = hide_progress};
	static struct fleet f = {.job.goal = GOAL_BATCH, .batch = &callbacks};

	f.verb = caller.verb = c->verb;
	f.logins = &r->logins;
	f.plan.may_start_over = b->is_fresh;
	f.job.keeps_queue = queue != NULL;
	caller.delivery = (struct delivery){.plan = &f.plan,
					    .tasks = tasks,
					    .retries_failed = b->retries_failed,
					    .keeps_queue = queue != NULL,
					    .store = store_bytes,
					    .print = print_result};
	if (b->pool.n_words == 0)
		cli_usage(c->verb, "-S needs a command");
	if (queue != NULL)
		cli_check_key(c->verb, queue);
	char *own_queue = queue == NULL ? name_queue(c) : NULL;

	for (size_t i = 0; i < r->hosts.n; i++)
		logins_add(f.logins, c->verb, r->hosts.words[i]);
	for (size_t i = 0; i < r->files.n; i++)
		logins_add_file(f.logins, c->verb, r->files.words[i]);
	make_job(&f.job, c, r);
	add_job_digests(&f.job, b);
	caller.input = b->input;
	tracker_init(&caller.tracker, c);
	printer_init(&caller.printer, b, &caller.tracker);
	caller.printer.turn_bytes = TURN_BYTES;
	int status = run_fleet(&f, queue != NULL ? queue : own_queue);

	free(own_queue);
	hide_progress();
	/* If a failed item succeeded after its result was printed, a reader
	 * that took over may exit with 0. But the user has only the output of
	 * the failure. */
	if (status == EX_OK && caller.delivery.first_failed != NULL) {
		char *item = tasks_item(tasks, caller.delivery.first_failed);

		cli_say(c->verb,
			"'%s' had failed when its result was printed, so it "
			"counts as failed even if it has succeeded since",
			item);
		free(item);
		status = 1;
	}
	if (b->input->n_repeated > 0)
		cli_say(c->verb, "repeated items count once: %zu left out",
			b->input->n_repeated);
	report_leftovers(&f);
	fleet_finish(&f);
	printer_finish(&caller.printer);
	tracker_finish(&caller.tracker);
	if (status > 128) {
		signal(status - 128, SIG_DFL);
		raise(status - 128);
	}
	return status <= 1 && b->input->status != 0 ? b->input->status : status;
}
