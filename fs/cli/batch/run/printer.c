/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/printer.h"

#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "gossip/base/util.h"

#define PIECE_BYTES (256 << 10)
/* A pipe on stdout is enlarged to this size once a result exceeds it. */
#define PIPE_BYTES (1 << 20)
/* After printing this much, return to fetching results. */
#define TURN_BYTES (16 << 20)
/* Stop fetching while this much is waiting to be printed. */
#define DUE_BYTES (64 << 20)

static uint64_t size_of(const struct extent parts[N_PARTS])
{
	return parts[PART_STDOUT].len + parts[PART_STDERR].len;
}

/* ---- From the spill buffer to pieces ---- */

static char *make_tag(const struct printer *p)
{
	char *item = tasks_item(&p->tracker->tasks, p->task);

	if (!p->files[p->part].is_terminal)
		return item;
	char *printable = cli_printable(item);

	free(item);
	return printable;
}

/* Prefix each line of p->piece with the --tag, stopping at about PIECE_BYTES of
 * output. Returns how many bytes of the original piece were consumed. */
static size_t tag_piece(struct printer *p)
{
	char *tag = make_tag(p);
	struct span rest = p->piece;

	p->tagged.len = 0;
	while (rest.len > 0 && p->tagged.len < PIECE_BYTES) {
		const char *end = memchr(rest.at, '\n', rest.len);
		size_t len =
			end != NULL ? (size_t)(end + 1 - rest.at) : rest.len;

		if (!p->is_mid_line)
			text_printf(&p->tagged, "%s\t", tag);
		text_add(&p->tagged, rest.at, len);
		p->is_mid_line = end == NULL;
		rest = span_after(rest, len);
	}
	free(tag);
	size_t n = p->piece.len - rest.len;

	if (n == p->rest[p->part].len && p->is_mid_line) {
		text_puts(&p->tagged,
			  "\n"); /* the next tag must begin a line */
		p->is_mid_line = false;
	}
	p->piece = (struct span){p->tagged.base, p->tagged.len};
	return n;
}

static void take_piece(struct printer *p)
{
	static char bytes[PIECE_BYTES];
	struct extent *rest = &p->rest[p->part];
	size_t n = least(rest->len, sizeof(bytes));

	spill_read(&p->spill, rest->at, bytes, n);
	p->piece = (struct span){bytes, n};
	if (p->batch->has_tags && p->part != PART_JOBLOG)
		n = tag_piece(p);
	rest->at += n;
	rest->len -= n;
}

static void begin_task(struct printer *p)
{
	p->task = tasks_at(&p->tracker->tasks, p->due[p->head++]);
	if (p->head == p->n_due)
		p->head = p->n_due = 0;
	p->part = PART_STDOUT;
	spill_read(&p->spill, p->task->output_at, p->rest, sizeof(p->rest));
}

static void end_task(struct printer *p)
{
	struct extent parts[N_PARTS];

	spill_read(&p->spill, p->task->output_at, parts, sizeof(parts));
	for (size_t i = 0; i < N_PARTS; i++)
		spill_discard(&p->spill, parts[i].at, parts[i].len);
	p->due_bytes -= size_of(parts);
	p->task = NULL;
	assert(p->n_held > 0);
	if (--p->n_held == 0 && !p->is_filling)
		spill_finish(&p->spill);
}

/* Refill p->piece if all of it is written. Returns false if there is nothing to
 * write. */
static bool fill_piece(struct printer *p)
{
	while (p->n_written == p->piece.len) {
		p->n_written = p->piece.len = 0;
		if (p->task == NULL && p->n_due == 0)
			return false;
		if (p->task == NULL)
			begin_task(p);
		else if (p->rest[p->part].len > 0)
			take_piece(p);
		else if (p->part < PART_JOBLOG)
			p->part++;
		else
			end_task(p);
	}
	return true;
}

/* ---- Writing ---- */

static void handle_write_error(struct printer *p, enum part part, int rc)
{
	struct tracker *t = p->tracker;

	p->has_failed = true;
	tracker_erase_progress(t);
	/* SIGPIPE is being ignored, so exit with the status that it would have
	 * caused. */
	if (rc == -EPIPE) {
		t->status = 128 + SIGPIPE;
		return;
	}
	cli_say(t->c->verb, "cannot write the %s: %s",
		part == PART_JOBLOG ? "job log" : "results", strerror(-rc));
	if (t->status == 0)
		t->status = EX_OSERR;
}

/* Write the next bytes of p->piece, and return their number, or 0 if the write
 * would block. A blocking descriptor gets at most PIPE_BUF bytes, because
 * poll(2) guarantees no more space than that. */
static size_t write_piece(struct printer *p)
{
	struct pollfd file = {p->files[p->part].fd, POLLOUT, 0};
	const char *bytes = p->piece.at + p->n_written;
	size_t n = p->piece.len - p->n_written;

	if (p->files[p->part].may_block) {
		if (poll(&file, 1, 0) <= 0)
			return 0;
		n = least(n, PIPE_BUF);
	}
	if (p->files[p->part].is_terminal)
		tracker_erase_progress(p->tracker);
	/* Another process may have made the file non-blocking. */
	ssize_t n_written = write(file.fd, bytes, n);

	if (n_written < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	if (n_written < 0 && p->part != PART_STDERR)
		handle_write_error(p, p->part, -errno);
	if (n_written > 0)
		n = (size_t)n_written;
	if (p->files[p->part].is_terminal)
		p->tracker->is_mid_line = bytes[n - 1] != '\n';
	p->n_written += n;
	return n;
}

/* ---- Ordering the results ---- */

static void enqueue_result(struct printer *p, const struct task *task)
{
	struct extent parts[N_PARTS];

	spill_read(&p->spill, task->output_at, parts, sizeof(parts));
	p->due_bytes += size_of(parts);
	p->due = xgrown(p->due, p->n_due, &p->cap, sizeof(*p->due));
	p->due[p->n_due++] = task->number;
}

static void enqueue_in_order(struct printer *p, bool may_skip)
{
	const struct tasks *all = &p->tracker->tasks;

	for (; p->n_passed < all->n; p->n_passed++) {
		const struct task *task = tasks_at(all, p->n_passed);

		if (task->stage == TASK_COLLECTED)
			enqueue_result(p, task);
		else if (!may_skip)
			return;
	}
}

/* If stdout is a pipe, open it again with O_NONBLOCK, so that large writes
 * cannot block. Setting that flag on stdout itself would affect other
 * processes. */
static void reopen_pipe(struct printer *p)
{
	int fd = fcntl(STDOUT_FILENO, F_GETPIPE_SZ) < 0
			 ? -1
			 : open("/proc/self/fd/1",
				O_WRONLY | O_NONBLOCK | O_CLOEXEC);

	if (fd < 0)
		return;
	p->files[PART_STDOUT].fd = fd;
	p->files[PART_STDOUT].may_block = false;
}

void printer_init(struct printer *p, const struct batch *b, struct tracker *t)
{
	struct stat st;

	*p = (struct printer){.batch = b,
			      .tracker = t,
			      .turn_bytes = TURN_BYTES,
			      .joblog.fd = -1};
	if (b->joblog != NULL && b->caller == NULL)
		joblog_open(&p->joblog, t->c->verb, b->joblog);
	const int fds[N_PARTS] = {STDOUT_FILENO, STDERR_FILENO, p->joblog.fd};

	spill_init(&p->spill, t->c->verb);
	for (size_t i = 0; i < N_PARTS; i++) {
		int fd = fds[i];

		p->files[i].fd = fd;
		p->files[i].is_terminal = isatty(fd);
		p->files[i].may_block =
			p->files[i].is_terminal ||
			(fstat(fd, &st) == 0 &&
			 (S_ISFIFO(st.st_mode) || S_ISSOCK(st.st_mode)));
	}
	reopen_pipe(p);
}

void printer_finish(struct printer *p)
{
	if (p->files[PART_STDOUT].fd != STDOUT_FILENO)
		close(p->files[PART_STDOUT].fd);
	joblog_close(&p->joblog);
	free(p->due);
	text_finish(&p->tagged);
	spill_finish(&p->spill);
}

bool printer_begin(struct printer *p)
{
	int rc = joblog_begin(&p->joblog);

	if (rc < 0)
		handle_write_error(p, PART_JOBLOG, rc);
	return rc == 0;
}

void printer_add(struct printer *p, struct task *task,
		 const struct extent parts[N_PARTS])
{
	assert(task->stage == TASK_COLLECTED);
	task->output_at = spill_add(&p->spill, parts, N_PARTS * sizeof(*parts));
	p->n_held++;
	/* A larger pipe speeds up large results. */
	if (size_of(parts) > PIPE_BYTES && p->largest_bytes <= PIPE_BYTES)
		fcntl(STDOUT_FILENO, F_SETPIPE_SZ, PIPE_BYTES);
	if (size_of(parts) > p->largest_bytes)
		p->largest_bytes = size_of(parts);
	if (p->batch->keeps_order)
		enqueue_in_order(p, false);
	else
		enqueue_result(p, task);
}

void printer_run(struct printer *p)
{
	for (size_t sum = 0, n = 1;
	     !p->has_failed && fill_piece(p) && n > 0 && sum < p->turn_bytes;
	     sum += n)
		n = write_piece(p);
}

int printer_fd(const struct printer *p)
{
	return !p->has_failed && p->task != NULL ? p->files[p->part].fd : -1;
}

enum flow_demand printer_demand(const struct printer *p)
{
	if (p->due_bytes >= DUE_BYTES)
		return FLOW_NONE;
	if (p->spill.fd < 0 && p->largest_bytes < PIPE_BYTES)
		return FLOW_ALL;
	if (spill_free_bytes() >= SPILL_SPARE_BYTES + 2 * p->largest_bytes)
		return FLOW_AHEAD;
	if (p->n_held == 0 || p->spill.fd < 0)
		return FLOW_ALL;
	return p->task != NULL || p->n_due > 0 ? FLOW_NONE : FLOW_NEXT;
}

void printer_skip(struct printer *p)
{
	/* With -S, the reader's printer is empty although tasks are collected,
	 * so check n_held. */
	if (p->batch->keeps_order && p->n_held > 0)
		enqueue_in_order(p, true);
}

void printer_flush(struct printer *p, bool may_skip)
{
	if (may_skip)
		printer_skip(p);
	for (printer_run(p); printer_fd(p) >= 0; printer_run(p))
		poll(&(struct pollfd){printer_fd(p), POLLOUT, 0}, 1, -1);
}
