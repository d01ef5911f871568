/* SPDX-License-Identifier: MIT */
/* The caller: the `map -S` process that the user started. It reads the items
 * and prints the results. This file does the I/O, and delivery.h makes the
 * decisions. */
#include "fs/cli/batch/run/remote.h"

#include <signal.h>
#include <sysexits.h>
#include <unistd.h>
#include <xxhash.h>

#include "fs/cli/batch/run/delivery.h"
#include "fs/cli/batch/run/messages.h"
#include "fs/cli/batch/hosts/basefile.h"
#include "fs/cli/batch/hosts/fleet.h"
#include "fs/cli/batch/hosts/job.h"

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
	const struct plan *p = caller.delivery.plan;
	bool has_discarded = false;

	for (size_t i = 0; i < p->n_hosts; i++)
		has_discarded |= p->hosts[i].report.has_discarded;
	if (caller.n_readers++ == 0 && has_discarded && !p->may_start_over)
		cli_say(caller.verb, "the results kept from the last run are "
				     "discarded and all items run again, "
				     "because --resume was not given");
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
	printer_begin(&caller.printer);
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

static void on_frame(enum frame type, struct bytes_in body)
{
	if (type == FRAME_MESSAGE)
		text_add(&caller.messages, body.at, bytes_left(&body));
	else if (type == FRAME_NOTICE)
		print_notice(body);
	else if (type == FRAME_DELAYED)
		caller.tracker.counts.has_delayed = bytes_u8(&body) != 0;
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

static int handle_io(const struct pollfd p[2])
{
	if (p[0].revents != 0)
		input_read(caller.input, tasks);
	/* A closed output pipe is not an interruption if all results have been
	 * written. */
	if (p[1].events == 0 && p[1].revents != 0 &&
	    !(caller.input->is_over && tasks->n_in[TASK_COLLECTED] == tasks->n))
		return 128 + SIGPIPE;
	if (caller.delivery.plan->is_admitted)
		printer_begin(&caller.printer);
	caller.delivery.has_bad_input = caller.input->status != 0;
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

	template_digest(b->template, "", job->command);
	item_digest(slots, strlen(slots), job->slots);
}

/* ---- Running ---- */

/* Compute the batch ID, which ends the name of its work directories. */
static void make_dir_id(const struct job *job, char id[ID_SIZE])
{
	size_t len = strlen(job->queue);
	const char *end = job->queue + len - least(len, BATCH_ID_DIGITS);

	if (job->keeps_queue) {
		char *named = xasprintf("%s/", job->queue);

		item_digest(named, len + 1, id);
		free(named);
	} else if (strspn(end, "0123456789abcdef") == BATCH_ID_DIGITS) {
		memcpy(id, end, BATCH_ID_DIGITS);
	} else {
		cli_usage(caller.verb,
			  "--resume=%s: that is not a batch; 'ringfs queues -S "
			  "HOSTS' "
			  "lists them",
			  job->queue);
	}
	id[BATCH_ID_DIGITS] = '\0';
}

static bool has_other_queue(const struct plan *p)
{
	return p->refusal != NULL && p->refusal->conflict == CONFLICT_QUEUE;
}

/* Run the batch on the hosts, and return the exit status. If the hosts have
 * recorded another queue for its ID, connect again with that one. */
static int run_fleet(struct fleet *f)
{
	const struct plan unused = f->plan;
	int status = fleet_run(f);

	if (!has_other_queue(&f->plan))
		return status;
	memcpy(f->job.queue, f->plan.refusal->queue, sizeof(f->job.queue));
	caller.delivery.keeps_queue = f->job.keeps_queue =
		f->plan.refusal->keeps_queue;
	free(f->plan.hosts);
	f->plan = unused;
	status = fleet_run(f);
	if (has_other_queue(&f->plan))
		cli_say(f->verb,
			"the hosts have different batches with the ID %s",
			f->dir_id);
	return status;
}

static void report_leftovers(const struct fleet *f, const struct batch *b)
{
	bool is_done = f->plan.ending == END_REMOVE;
	struct text hosts = {0};

	logins_put_options(f->logins, &hosts);
	size_t options_len = hosts.len;

	for (size_t i = 0; i < f->logins->n; i++)
		if (f->plan.hosts[i].may_have_files &&
		    !(is_done && f->plan.hosts[i].state == HOST_ENDED))
			text_printf(&hosts, " %s", f->logins->at[i].host);
	plan_put_unlisted_voters(&f->plan, &hosts);
	if (is_done && hosts.len > options_len)
		cli_say(f->verb,
			"some hosts could not be cleaned up, and may still "
			"have the batch's processes and files; to remove them: "
			"ringfs down --batch %s%.*s",
			f->dir_id, (int)hosts.len, hosts.base);
	/* After a refusal, the reader has said what to do. */
	bool may_resume =
		f->plan.status != EX_OK && f->plan.status != EX_CONFIG;
	const char *advice = may_resume
				     ? messages_how_to_resume(
					       b, caller.delivery.is_refreshed,
					       tasks->n_failed > 0)
				     : "";

	/* Another caller, or a named queue in the ring of `up`, keeps the results. */
	if (is_done || caller.delivery.is_left_to_other) {
		if (f->plan.status == 1)
			cli_say(f->verb, "%s", advice);
	} else if (hosts.len > options_len && f->plan.refusal == NULL) {
		cli_say(f->verb,
			"the batch stays on its hosts%s; %s%sto drop it%s: "
			"ringfs "
			"down --batch %s%.*s",
			f->plan.status == EX_OK ? ", because it has items that "
						  "are not in this input"
						: "",
			advice, may_resume ? "; " : "",
			f->plan.is_guest && f->job.keeps_queue
				? ", but not its queue"
				: "",
			f->dir_id, (int)hosts.len, hosts.base);
	}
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
				   "'ringfs queue / lease=TIME'");
	if (has_hosts && c->given_mount != NULL)
		cli_usage(c->verb, "-S finds or creates its ring on the hosts; "
				   "leave out -m");
	return has_hosts;
}

/* Wait for the first item. Returns false if the input ends without one. */
static bool has_items(void)
{
	struct pollfd p = {.fd = caller.input->fd, .events = POLLIN};

	while (tasks->n == 0 && !caller.input->is_over)
		if (poll(&p, 1, -1) > 0)
			input_read(caller.input, tasks);
	return tasks->n > 0;
}

int caller_run(struct cli *c, struct remote *r, const struct batch *b,
	       const char *queue)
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
	static char id[ID_SIZE];

	f.verb = caller.verb = c->verb;
	f.logins = &r->logins;
	f.plan.must_exist = batch_resumes_own(b);
	f.plan.may_start_over = b->is_fresh;
	f.job.keeps_queue = !b->owns_queue;
	f.job.resumes = b->resumes;
	f.job.is_fresh = b->was_fresh_given;
	caller.delivery = (struct delivery){.plan = &f.plan,
					    .tasks = tasks,
					    .keeps_queue = !b->owns_queue,
					    .store = store_bytes,
					    .print = print_result};
	if (b->pool.n_words == 0)
		cli_usage(c->verb, "-S needs a command");
	cli_check_key(c->verb, queue);
	snprintf(f.job.queue, sizeof(f.job.queue), "%s", queue);
	for (size_t i = 0; i < r->hosts.n; i++)
		logins_add(f.logins, c->verb, r->hosts.words[i]);
	for (size_t i = 0; i < r->files.n; i++)
		logins_add_file(f.logins, c->verb, r->files.words[i]);
	make_job(&f.job, c, r);
	add_job_digests(&f.job, b);
	make_dir_id(&f.job, id);
	f.dir_id = id;
	caller.input = b->input;
	tracker_init(&caller.tracker, c);
	printer_init(&caller.printer, b, &caller.tracker);
	caller.printer.turn_bytes = TURN_BYTES;
	/* The hosts discard a kept batch as soon as they hear of a new run. */
	if (!b->owns_queue && !b->resumes && !has_items()) {
		if (b->input->status != 0)
			return b->input->status;
		return printer_begin(&caller.printer) ? EX_OK : EX_OSERR;
	}
	int status = run_fleet(&f);

	hide_progress();
	if (status == EX_OK && b->input->status == 0 &&
	    !printer_begin(&caller.printer))
		status = EX_OSERR;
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
	report_leftovers(&f, b);
	fleet_finish(&f);
	printer_finish(&caller.printer);
	tracker_finish(&caller.tracker);
	if (status > 128) {
		signal(status - 128, SIG_DFL);
		raise(status - 128);
	}
	return status <= 1 && b->input->status != 0 ? b->input->status : status;
}
