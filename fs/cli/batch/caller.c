/* SPDX-License-Identifier: MIT */
/* The caller of `map -S`. A result is printed only when all of it has come, so a
 * reader may be lost at any byte. Results wait in a spool, so that a slow reader
 * of ours holds up no link. */
#include "fs/cli/batch/remote.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/joblog.h"
#include "fs/cli/progress.h"
#include "fs/cli/ssh/basefile.h"
#include "fs/cli/ssh/fleet.h"

#define ITEMS_BYTES (256 << 10) /* in one frame */
#define PIECE_BYTES (64 << 10)

struct piece {
	uint64_t at, len; /* in the spool */
	enum stream stream;
};

static struct {
	const char *verb;
	struct input *input;
	struct tasks tasks; /* those whose results have come are COLLECTED */
	size_t n_sent;	    /* to the current reader */
	bool was_read;	    /* a reader has delivered something */
	bool has_view;
	uint8_t view[VIEW_BYTES]; /* of the first reader, for all later ones */
	char *failed; /* the first item whose result was a failure */

	struct spool spool;
	/* Those from head to n_whole are to be printed. The others belong to the
	 * result that is coming. */
	struct piece *pieces;
	size_t head, n_whole, n, cap;
	struct text messages; /* they wait for the results before them */
	int fds[N_STREAMS];
	bool may_block[N_STREAMS], is_terminal[N_STREAMS];

	bool shows_progress, is_drawn;
	struct progress progress;
} caller;

/* ---- Progress ---- */

/* The cursor stays at the beginning of the line. */
static void hide_progress(void)
{
	if (caller.is_drawn)
		fputs("\033[K", stderr);
	caller.is_drawn = false;
}

static void show_progress(void)
{
	size_t n_done = caller.tasks.n_in[TASK_COLLECTED];
	struct text line = {0};

	if (!caller.shows_progress ||
	    boot_ms() < caller.progress.read_ms + SECOND_MS)
		return;
	progress_sample(&caller.progress, (long long)n_done, boot_ms());
	caller.progress.left = (long long)(caller.tasks.n - n_done);
	progress_put(&caller.progress, &line);
	text_puts(&line, "\033[K\r");
	caller.is_drawn = write_all(STDERR_FILENO, line.base, line.len) == 0;
	text_finish(&line);
}

/* ---- Items ---- */

static void begin(struct buf *body)
{
	caller.n_sent = 0;
	caller.n = caller.n_whole;
	buf_u8(body, caller.was_read);
	buf_put(body, caller.view, VIEW_BYTES);
	for (size_t i = 0; i < caller.tasks.n; i++) {
		if (i % 8 == 0)
			buf_u8(body, 0);
		if (tasks_at(&caller.tasks, i)->stage == TASK_COLLECTED)
			body->base[body->len - 1] |= 1U << i % 8;
	}
}

/* A reader that had changed the queue before we have its view could be lost with
 * that. The next would then take old results for those of a running batch. */
static bool take_items(struct buf *body)
{
	if (!caller.has_view)
		return false;
	while (caller.n_sent < caller.tasks.n && body->len < ITEMS_BYTES) {
		char *item =
			tasks_item(&caller.tasks,
				   tasks_at(&caller.tasks, caller.n_sent++));

		buf_put(body, item, strlen(item) + 1);
		free(item);
	}
	return body->len > 0 || caller.input->is_over;
}

/* ---- Results ---- */

static void add_piece(struct bytes_in body)
{
	unsigned stream = bytes_u8(&body);
	size_t n = bytes_left(&body);

	if (stream >= N_STREAMS || n == 0)
		return;
	uint64_t at = spool_add(&caller.spool, body.at, n);

	if (caller.n > caller.n_whole &&
	    caller.pieces[caller.n - 1].stream == stream) {
		caller.pieces[caller.n - 1].len += n;
		return;
	}
	caller.pieces = xgrown(caller.pieces, caller.n, &caller.cap,
			       sizeof(*caller.pieces));
	caller.pieces[caller.n++] = (struct piece){at, n, (enum stream)stream};
}

static void end_result(struct bytes_in body)
{
	uint32_t number = bytes_u32(&body);
	bool has_failed = bytes_u8(&body) != 0;
	struct task *task = number < caller.tasks.n
				    ? tasks_at(&caller.tasks, number)
				    : NULL;

	caller.was_read = true;
	if (task == NULL || task->stage == TASK_COLLECTED) {
		caller.n = caller.n_whole;
		return;
	}
	caller.n_whole = caller.n;
	if (has_failed && caller.failed == NULL)
		caller.failed = tasks_item(&caller.tasks, task);
	tasks_move(&caller.tasks, task, TASK_COLLECTED);
}

static void on_frame(enum frame type, struct bytes_in body)
{
	if (type == FRAME_VIEW) {
		bytes_copy(&body, caller.view, VIEW_BYTES);
		caller.has_view = true;
	}
	if (type == FRAME_OUTPUT)
		add_piece(body);
	else if (type == FRAME_DELIVERED)
		end_result(body);
	else if (type == FRAME_MESSAGE)
		text_add(&caller.messages, body.at, bytes_left(&body));
}

/* A pipe that is writable takes PIPE_BUF bytes. Returns 0, -EAGAIN, or the error
 * of the write. */
static int print_some(struct piece *p)
{
	static char bytes[PIECE_BYTES];
	struct pollfd file = {caller.fds[p->stream], POLLOUT, 0};
	bool may_block = caller.may_block[p->stream];
	size_t n = least(p->len, may_block ? PIPE_BUF : sizeof(bytes));

	if (may_block && poll(&file, 1, 0) <= 0)
		return -EAGAIN;
	spool_read(&caller.spool, p->at, bytes, n);
	if (caller.is_terminal[p->stream]) { /* the results show the progress */
		hide_progress();
		caller.shows_progress = false;
	}
	/* Another process may have made the file non-blocking. */
	ssize_t n_written = write(file.fd, bytes, n);
	int rc = n_written < 0 ? -errno : 0;

	if (rc == -EAGAIN || rc == -EINTR)
		return -EAGAIN;
	if (rc == 0)
		n = (size_t)n_written;
	spool_discard(&caller.spool, p->at, n);
	p->at += n;
	p->len -= n;
	return p->stream == STREAM_STDERR ? 0 : rc;
}

static int print(void)
{
	int rc = 0;

	while (caller.head < caller.n_whole && rc == 0) {
		rc = print_some(&caller.pieces[caller.head]);
		caller.head += caller.pieces[caller.head].len == 0;
	}
	if (rc == -EPIPE)
		return 128 + SIGPIPE;
	if (rc < 0 && rc != -EAGAIN) {
		cli_say(caller.verb, "cannot write the results: %s",
			strerror(-rc));
		return EX_OSERR;
	}
	if (caller.head == caller.n_whole && caller.messages.len > 0) {
		hide_progress();
		write_all(STDERR_FILENO, caller.messages.base,
			  caller.messages.len);
		caller.messages.len = 0;
	}
	if (caller.head == caller.n && caller.n > 0) {
		caller.head = caller.n_whole = caller.n = 0;
		spool_finish(&caller.spool);
	}
	return 0;
}

static bool has_printed_all(void)
{
	return caller.head == caller.n_whole;
}

static void want(struct pollfd p[2])
{
	p[0] = (struct pollfd){caller.input->is_over ? -1 : caller.input->fd,
			       POLLIN, 0};
	p[1] = has_printed_all()
		       ? (struct pollfd){STDOUT_FILENO, 0, 0}
		       : (struct pollfd){
				 caller.fds[caller.pieces[caller.head].stream],
				 POLLOUT, 0};
}

static int serve(const struct pollfd p[2])
{
	if (p[0].revents != 0)
		input_read(caller.input, &caller.tasks);
	/* A reader that leaves when it has everything interrupts nothing. */
	if (p[1].events == 0 && p[1].revents != 0 &&
	    !(caller.input->is_over &&
	      caller.tasks.n_in[TASK_COLLECTED] == caller.tasks.n))
		return 128 + SIGPIPE;
	show_progress();
	return print();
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

static void open_streams(const struct batch *b)
{
	struct stat st;

	caller.fds[STREAM_STDOUT] = STDOUT_FILENO;
	caller.fds[STREAM_STDERR] = STDERR_FILENO;
	caller.fds[STREAM_JOBLOG] =
		b->joblog != NULL ? joblog_open(caller.verb, b->joblog) : -1;
	for (size_t i = 0; i < N_STREAMS; i++) {
		caller.may_block[i] =
			fstat(caller.fds[i], &st) == 0 && !S_ISREG(st.st_mode);
		caller.is_terminal[i] = isatty(caller.fds[i]);
	}
	caller.shows_progress = caller.is_terminal[STREAM_STDERR];
}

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
		cli_say(f->verb, "the hosts keep nothing, so the next run has "
				 "all its items to do; "
				 "a batch that is begun with --retry-failed "
				 "stays until all have succeeded");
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
		cli_usage(c->verb, "-S finds or makes its ring on the hosts; "
				   "leave out -m");
	return is_wanted;
}

int caller_run(const struct cli *c, struct remote *r, const struct batch *b,
	       const char *queue, char *(*name_queue)(const struct cli *c))
{
	static const struct fleet_batch ends = {
		want,	  serve,	   begin,	 take_items,
		on_frame, has_printed_all, hide_progress};
	static struct fleet f = {.job.goal = GOAL_BATCH, .batch = &ends};
	static char name[ITEM_DIGEST_SIZE];

	f.verb = caller.verb = c->verb;
	f.logins = &r->logins;
	f.place = name;
	f.job.keeps_queue = queue != NULL;
	f.keeps_failed = b->retries_failed;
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
	tasks_init(&caller.tasks, c->verb);
	spool_init(&caller.spool, c->verb);
	open_streams(b);
	int status = fleet_run(&f);

	hide_progress();
	/* A later reader does not fetch that output, and may find the key done. */
	if (status == EX_OK && caller.failed != NULL) {
		cli_say(c->verb, "'%s' had failed when its result was printed",
			caller.failed);
		status = 1;
	}
	free(caller.failed);
	if (b->input->n_repeated > 0)
		cli_say(c->verb, "repeated items count once: %zu left out",
			b->input->n_repeated);
	say_what_stays(&f);
	fleet_finish(&f);
	tasks_finish(&caller.tasks);
	spool_finish(&caller.spool);
	if (status > 128) {
		signal(status - 128, SIG_DFL);
		raise(status - 128);
	}
	return status <= 1 && b->input->status != 0 ? b->input->status : status;
}
