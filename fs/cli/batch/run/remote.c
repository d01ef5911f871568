/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/remote.h"

#include <inttypes.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/run/delivery.h"
#include "fs/cli/batch/run/flow.h"
#include "fs/cli/batch/run/named.h"
#include "fs/cli/batch/hosts/job.h"
#include "fs/cli/batch/hosts/frames.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/cli/batch/hosts/state.h"
#include "fs/daemon/mount/mounts.h"
#include "fs/text/quote.h"

static enum job_role role; /* 0: not started by an agent */
static char *workdir; /* the batch's work directory; set only in a worker */
static bool keeps_queue;
static unsigned n_jobs, n_hosts;
/* The reader's connection to its agent. */
static struct frames wire = {.in = -1, .out = -1};
/* The body of the FRAME_READ that started this reader. */
static uint8_t request[DELIVERY_HEAD_BYTES + 1 + TASKS_MAX / 8];
static struct {
	uint32_t n_begun, n_finished;
	uint64_t n_bytes; /* bytes transferred by the last finished pull */
} pulls;

static struct batch_caller caller;

static void put_frame(enum frame type, struct buf *body)
{
	frames_put_buf(&wire, type, body);
	if (frames_flush(&wire) < 0)
		exit(EX_UNAVAILABLE);
}

static void put_part(unsigned part, const char *bytes, size_t n)
{
	if (frames_write(&wire, FRAME_OUTPUT, (uint8_t)part, bytes, n) < 0)
		exit(EX_UNAVAILABLE);
}

static bool has_result(uint32_t number)
{
	return delivery_has_result(bytes_in_of(request, sizeof(request)),
				   number);
}

static void end_result(uint32_t number, bool has_failed)
{
	struct buf b = {0};

	buf_u32(&b, number);
	buf_u8(&b, has_failed);
	put_frame(FRAME_DELIVERED, &b);
}

static void send_status(enum frame type, uint8_t value)
{
	if (frames_write(&wire, type, value, "", 0) < 0)
		exit(EX_UNAVAILABLE);
}

/* The agent sends only FRAME_RECEIVED on this socket. */
static void read_receipts(struct flow *flow)
{
	struct bytes_in body;
	enum frame type;

	int rc = frames_fill(&wire);

	if (rc < 0 && rc != -EAGAIN)
		exit(EX_UNAVAILABLE);
	while (frames_next(&wire, &type, &body)) {
		uint32_t n = bytes_u32(&body);

		flow_received(flow, n, (enum flow_demand)bytes_u8(&body));
		pulls.n_finished = bytes_u32(&body);
		pulls.n_bytes = bytes_u64(&body);
		caller.is_pending &= bytes_u8(&body) == 0;
		caller.knows_review |= bytes_u8(&body) != 0;
	}
}

static uint64_t pull(struct flow *flow, const char *node,
		     const struct bytes_in *location)
{
	struct buf b = {0};

	buf_string(&b, node);
	buf_put(&b, location->at, bytes_left(location));
	put_frame(FRAME_LOCATED, &b);
	pulls.n_begun++;
	while (pulls.n_finished != pulls.n_begun)
		read_receipts(flow);
	return pulls.n_bytes;
}

static void warn(const char *text)
{
	struct buf b = {0};

	buf_put(&b, text, strlen(text));
	put_frame(FRAME_NOTICE, &b);
}

static void read_exactly(uint8_t *bytes, size_t n)
{
	for (size_t at = 0; at < n;) {
		ssize_t more = read(STDIN_FILENO, bytes + at, n - at);

		if (more <= 0)
			exit(EX_UNAVAILABLE);
		at += (size_t)more;
	}
}

static int run_reader(struct cli *c, struct batch *b)
{
	static struct input input = {.fd = STDIN_FILENO};
	struct bytes_in length = bytes_in_of(request, 4);

	read_exactly(request, 4);
	size_t n = least(bytes_u32(&length), sizeof(request));

	memset(request, 0, 4);
	read_exactly(request, n);
	struct bytes_in head = bytes_in_of(request, DELIVERY_HEAD_BYTES);
	unsigned flags = bytes_u8(&head);

	caller = (struct batch_caller){
		.put = put_part,
		.end = end_result,
		.has = has_result,
		.send_status = send_status,
		.read_receipts = read_receipts,
		.warn = warn,
		.pull = pull,
		.fd = wire.in,
		.n_old_workers = bytes_u32(&head),
		.is_pending = (flags & READ_PENDING) != 0,
		.is_resumed = (flags & READ_RESUMED) != 0,
		.knows_review = (flags & READ_REVIEWED) != 0};
	b->refuses_existing &= !caller.knows_review;
	b->is_fresh &= (flags & READ_REFRESHED) == 0;
	input.verb = c->verb;
	b->input = &input;
	b->caller = &caller;
	return batch_run(c, b);
}

bool remote_is_host(void)
{
	const char *value = getenv(JOB_ROLE);
	char *rest = NULL;

	if (value != NULL && strlen(value) > 2) {
		role = (enum job_role)value[0];
		keeps_queue = value[1] == '1';
		n_jobs = (unsigned)strtoul(value + 2, &rest, 10);
		n_hosts = (unsigned)strtoul(rest, NULL, 10);
		unsetenv(JOB_ROLE); /* a command may run a `map` of its own */
	}
	/* Stdout is a socket to the agent. Duplicate it now, because the
	 * wrapper process (fs/cli/front) replaces stdout with a pipe. */
	if (role == ROLE_READER && wire.in < 0)
		wire.in = wire.out = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 3);
	return role != 0;
}

bool remote_is_worker(void)
{
	return remote_is_host() && role == ROLE_WORKER;
}

bool remote_is_reader(void)
{
	return remote_is_host() && role == ROLE_READER;
}

void remote_prepare(struct batch *b)
{
	b->owns_queue = !keeps_queue;
	b->refuses_existing &= keeps_queue;
	b->pool.n_hosts = n_hosts;
	if (n_jobs > 0 && (b->pool.slots.n == 0 || n_jobs < b->pool.slots.n))
		b->pool.n_jobs = n_jobs;
	if (role != ROLE_CHECKER)
		return;
	dprintf(STDOUT_FILENO, "%u %u %u %" PRIu64, b->pool.n_jobs,
		b->pool.attempts, b->halt_after, b->pool.timeout_ms);
	exit(EX_OK);
}

/* Reload -j, --attempts, --halt and --timeout from the work directory, where
 * the agent of the latest `map -S` has stored them. */
static void update_limits(struct pool *p)
{
	char limits[WORKDIR_VALUE_SIZE], *at = limits;

	workdir_get(workdir, "limits", limits);
	unsigned n = (unsigned)strtoul(at, &at, 10);

	if (n == 0)
		return;
	p->n_jobs = n;
	p->attempts = (unsigned)strtoul(at, &at, 10);
	p->halt_after = (unsigned)strtoul(at, &at, 10);
	p->timeout_ms = strtoull(at, &at, 10);
}

/* Append line to the file `warnings`. A worker has no connection to the user's
 * `map`, so the agent forwards that file. */
static void save_warning(const char *line)
{
	int fd = open(workdir_path(workdir, "warnings"),
		      O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);

	if (fd < 0)
		return;
	flock(fd, LOCK_EX);
	dprintf(fd, "%s\n", line);
	close(fd);
}

static void show_backpressure(bool is_blocked)
{
	static int lock = -1;

	if (is_blocked && lock < 0) {
		lock = state_try_lock(workdir, LOCK_BLOCKED);
	} else if (!is_blocked && lock >= 0) {
		close(lock);
		lock = -1;
	}
}

static void put_option(struct text *out, const char *option,
		       const struct cli_words *values)
{
	for (size_t i = 0; i < values->n; i++) {
		text_printf(out, " %s ", option);
		quote_for_shell(out, values->words[i]);
	}
}

struct ring_search {
	const char *dir;
	bool is_of_batch;
};

static bool match_batch_mount(void *data, const struct mounted *m)
{
	struct ring_search *search = data;

	search->is_of_batch =
		m->is_of_batch && strcmp(m->dir, search->dir) == 0;
	return search->is_of_batch;
}

void remote_prepare_hints(const struct cli *c, const struct remote *r,
			  struct batch *b)
{
	struct ring_search search = {.dir = c->m.dir};
	struct text options = {0};

	put_option(&options, "-S", &r->hosts);
	for (size_t i = 0; i < options.len; i++)
		if (options.base[i] == '\n') /* a message has only one line */
			options.base[i] = ',';
	put_option(&options, "--sshloginfile", &r->files);
	logins_put_options(&r->logins, &options);
	text_add(&options, "", 1);
	b->host_options = options.base;
	mounts_each(match_batch_mount, &search);
	b->has_temporary_ring = search.is_of_batch;
}

int remote_run(struct cli *c, struct batch *b)
{
	if (role == ROLE_READER)
		return run_reader(c, b);
	const char *dir = getenv(JOB_WORKDIR);

	if (dir != NULL) {
		workdir = xstrdup(dir);
		b->pool.update = update_limits;
		b->pool.warn = save_warning;
		b->pool.on_backpressure = show_backpressure;
		unsetenv(JOB_WORKDIR);
	}
	b->pool.halt_after = b->halt_after;
	int status = pool_check(c, &b->pool);

	/* After a failure, the keeper starts another worker. */
	if (status == EX_OK && named_reserve(c, b) < 0)
		status = EX_TEMPFAIL;
	if (status == EX_OK)
		status = pool_run(c, &b->pool);
	named_release();
	return status;
}
