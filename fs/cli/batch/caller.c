/* SPDX-License-Identifier: MIT */
/* The caller of `map -S`. It reads the items and prints the results, as
 * delivery.h decides. */
#include "fs/cli/batch/remote.h"

#include <signal.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/delivery.h"
#include "fs/cli/ssh/basefile.h"
#include "fs/cli/ssh/fleet.h"

static struct {
	const char *verb;
	struct input *input;
	/* It has no watch. Tasks whose results have come are COLLECTED. */
	struct tracker tracker;
	struct delivery delivery;
	struct printer printer;
	struct text messages; /* they wait for the results before them */
} caller;

static struct tasks *const tasks = &caller.tracker.tasks;

static void hide_progress(void)
{
	tracker_hide(&caller.tracker);
}

/* ---- Items and results ---- */

static void begin(struct buf *body)
{
	delivery_begin(&caller.delivery, body);
}

static bool take_items(struct buf *body)
{
	return delivery_take_items(&caller.delivery, caller.input->is_over,
				   body);
}

static uint64_t store(const void *bytes, size_t n)
{
	return spool_add(&caller.printer.spool, bytes, n);
}

static void print(struct task *task, const struct extent parts[N_PARTS])
{
	caller.tracker.outcomes.n_ends++;
	printer_add(&caller.printer, task, parts);
}

static void on_frame(enum frame type, struct bytes_in body)
{
	if (type == FRAME_MESSAGE)
		text_add(&caller.messages, body.at, bytes_left(&body));
	else
		delivery_hear(&caller.delivery, type, body);
}

static bool has_printed_all(void)
{
	return printer_fd(&caller.printer) < 0;
}

static void want(struct pollfd p[2])
{
	p[0] = (struct pollfd){caller.input->is_over ? -1 : caller.input->fd,
			       POLLIN, 0};
	p[1] = has_printed_all() ? (struct pollfd){STDOUT_FILENO, 0, 0}
				 : (struct pollfd){printer_fd(&caller.printer),
						   POLLOUT, 0};
}

static int serve(const struct pollfd p[2])
{
	if (p[0].revents != 0)
		input_read(caller.input, tasks);
	/* A reader that leaves when it has everything interrupts nothing. */
	if (p[1].events == 0 && p[1].revents != 0 &&
	    !(caller.input->is_over && tasks->n_in[TASK_COLLECTED] == tasks->n))
		return 128 + SIGPIPE;
	caller.printer.is_filling = delivery_is_receiving(&caller.delivery);
	printer_run(&caller.printer);
	if (has_printed_all() && caller.messages.len > 0) {
		hide_progress();
		write_all(STDERR_FILENO, caller.messages.base,
			  caller.messages.len);
		caller.messages.len = 0;
	}
	tracker_show(&caller.tracker, boot_ms());
	if (caller.tracker.status == 0 && has_printed_all())
		delivery_flushed(&caller.delivery);
	return caller.tracker.status;
}

/* ---- The job ---- */

static void add_variable(struct job *job, const char *name)
{
	if (getenv(name) == NULL || strchr(name, '=') != NULL)
		cli_usage(caller.verb,
			  "--env %s: no such variable is exported here", name);
	char *pair = xasprintf("%s=%s", name, getenv(name));

	strings_add(&job->variables, pair, strlen(pair));
	free(pair);
}

static void set_dir(struct job *job, const char *given)
{
	char *here = getcwd(NULL, 0);
	bool is_whole = given != NULL && given[0] == '/';

	if (here == NULL && !is_whole)
		cli_usage(caller.verb, "the working directory: %s",
			  strerror(errno));
	if (snprintf(job->dir, sizeof(job->dir), "%s%s%s", is_whole ? "" : here,
		     given != NULL && !is_whole ? "/" : "",
		     given != NULL ? given : "") >= (int)sizeof(job->dir))
		cli_usage(caller.verb, "--workdir: the path is too long");
	free(here);
}

static void make_job(struct job *job, const struct cli *c,
		     const struct remote *r)
{
	set_dir(job, r->workdir);
	for (char *const *word = c->argv; *word != NULL; word++)
		strings_add(&job->arguments, *word, strlen(*word));
	for (size_t i = 0; i < r->variables.n; i++)
		add_variable(job, r->variables.words[i]);
	for (size_t i = 0; i < r->base_files.n; i++)
		basefile_add(c->verb, job, r->base_files.words[i]);
}

/* The queue's own name has the caller's directory in it, but not the hosts'. */
static void name_batch(struct job *job, const char *queue,
		       char name[ITEM_DIGEST_SIZE])
{
	char *both =
		xasprintf("%s/%s", queue, job->keeps_queue ? "" : job->dir);

	item_digest(both, strlen(both), name);
	name[FLEET_NAME_SIZE - 1] = '\0';
	snprintf(job->queue, sizeof(job->queue), "%s%s%.4s", queue,
		 job->keeps_queue ? "" : "-", job->keeps_queue ? "" : name);
	free(both);
}

/* ---- Running ---- */

static void say_what_stays(const struct fleet *f)
{
	struct text hosts = {0};

	for (size_t i = 0; i < f->logins->n; i++)
		if (f->plan.hosts[i].may_have_files)
			text_printf(&hosts, " %s", f->logins->at[i].host);
	if (f->plan.ending != END_REMOVE && hosts.len > 0)
		cli_say(f->verb,
			"the batch stays on its hosts, and the same line goes "
			"on; to drop it: ringfs down --batch %s%s%.*s",
			f->place, f->logins->ssh != NULL ? " --ssh ..." : "",
			(int)hosts.len, hosts.base);
	if (f->plan.ending == END_REMOVE && f->plan.status == 1 &&
	    !(f->plan.is_guest && f->job.keeps_queue))
		cli_say(f->verb,
			"the hosts keep nothing, so the next run repeats all "
			"items; a batch started with --retry-failed is kept "
			"until all items have succeeded");
	text_finish(&hosts);
}

bool caller_is_wanted(const struct cli *c, const struct remote *r)
{
	bool is_wanted = remote_has_hosts(r);

	if (!is_wanted &&
	    (r->base_files.n + r->variables.n + r->logins.port > 0 ||
	     r->workdir != NULL || r->logins.ssh != NULL))
		cli_usage(c->verb, "--workdir, --basefile, --env, --ssh and "
				   "--port need -S");
	if (is_wanted && c->given_mount != NULL)
		cli_usage(c->verb, "-S finds or creates its ring on the hosts; "
				   "leave out -m");
	return is_wanted;
}

int caller_run(struct cli *c, struct remote *r, const struct batch *b,
	       const char *queue, char *(*name_queue)(const struct cli *c))
{
	static const struct fleet_batch ends = {
		want, serve, begin, take_items, on_frame, hide_progress};
	static struct fleet f = {.job.goal = GOAL_BATCH, .batch = &ends};
	static struct batch plain; /* the reader does the order and the tags */
	static char name[ITEM_DIGEST_SIZE];

	f.verb = caller.verb = c->verb;
	f.logins = &r->logins;
	f.place = name;
	f.plan.may_start_over = b->is_fresh;
	f.job.keeps_queue = queue != NULL;
	caller.delivery = (struct delivery){.plan = &f.plan,
					    .tasks = tasks,
					    .keeps_failed = b->retries_failed,
					    .store = store,
					    .print = print};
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
	name_batch(&f.job, queue != NULL ? queue : own_queue, name);
	free(own_queue);
	caller.input = b->input;
	plain.joblog = b->joblog;
	tracker_init(&caller.tracker, c);
	printer_init(&caller.printer, &plain, &caller.tracker);
	int status = fleet_run(&f);

	hide_progress();
	/* A later reader does not fetch that output, and may find the key done. */
	if (status == EX_OK && caller.delivery.first_failed != NULL) {
		char *item = tasks_item(tasks, caller.delivery.first_failed);

		cli_say(c->verb, "'%s' had failed when its result was printed",
			item);
		free(item);
		status = 1;
	}
	if (b->input->n_repeated > 0)
		cli_say(c->verb, "repeated items count once: %zu left out",
			b->input->n_repeated);
	say_what_stays(&f);
	fleet_finish(&f);
	printer_finish(&caller.printer);
	tracker_finish(&caller.tracker);
	if (status > 128) {
		signal(status - 128, SIG_DFL);
		raise(status - 128);
	}
	return status <= 1 && b->input->status != 0 ? b->input->status : status;
}
