/* SPDX-License-Identifier: MIT */
/* Many callers of a job queue. It is one client for ringfs, NATS JetStream and
 * beanstalkd, so that all pay the same for it: a caller is a thread with a
 * connection of its own, has one job at a time, and waits for each answer. A job
 * has a note of 100 bytes.
 *
 *   crowd FORM CALLERS SECONDS N TARGET...
 *      prints jobs per second, their number, and the median time of one in
 *      microseconds. It ends after SECONDS or N jobs. The callers share the
 *      targets.
 *   crowd wake FORM WORKERS N FROM TO
 *      prints the median and the 99th percentile of the microseconds from a
 *      submission by FORM in FROM until one of the idle WORKERS in TO has it.
 *   crowd stream TARGET
 *      makes the stream of NATS, with three replicas, and its consumer.
 *
 *   producers  workers   TARGET
 *   file       next      a mount or queue; DIR*N is DIR0, DIR1 ... in turn
 *   scratch              the same; it writes a scratch file and renames it
 *   record     session   a queue's directory, whose ctl is used
 *   publish    pull      NATS: ADDR:PORT, or ADDR:PORT@NETNS
 *   put        reserve   beanstalkd: ADDR:PORT
 *
 * Except with `next`, a worker reports a job and asks for another in one write,
 * and waits for both answers.
 *
 * For the remaining forms, TARGET is a mount. `claim`, `take` and `finish` do what
 * touch, mv and rm do to the keys k1 to kN, and `ctl` opens ctl to claim each.
 * `cycle` claims new keys and finishes them. `checkpoint` and `done` use the paths
 * of the attempts of k1 to kN, like a handler with $RINGFS_NOTE: the first renames
 * a new note over that path, and the second renames the path to done/.
 *
 * `note` writes to owned/k1 to kN, and `value` to those names in model/. `note-mv` and
 * `value-mv` rename a scratch file instead. `topic` appends a line to one topic, and
 * `topics` to one for each caller. `lock` locks and closes a new name in leaders/, and
 * `relock` one name for each caller.
 *
 * `worker-rm` and `worker-mv` are the worker of ringfs-programming(7), in a mount or
 * a queue. For each job, it opens and reads `take`, reads the note, removes the
 * job or moves it to done/, and closes `take`.
 *
 * The program fails unless the jobs have had their effect, which it checks after the
 * clock has stopped. Nobody else may change the target meanwhile. */
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <time.h>
#include <unistd.h>

#define TEN  "0123456789"
#define NOTE TEN TEN TEN TEN TEN TEN TEN TEN TEN TEN

enum {
	LINE_BYTES = 4096,
	ATTEMPT_BYTES = 128, /* for the relative path of an attempt */
	TIMES_MAX = 1 << 16, /* jobs whose time is kept */
	PATIENCE_S = 30,     /* after which a missing answer ends the program */
};

struct caller {
	const struct form *form;
	const char *target;
	size_t number;
	pthread_t thread;
	int fd;
	FILE *in;
	char line[LINE_BYTES];
	char job[256]; /* what names the job that a worker has; or empty */
};

struct form {
	const char *name;
	void (*connect)(struct caller *c); /* or NULL */
	/* Submit or take the job with this number. A worker finishes the one
	 * that it has; with LAST, it only does that. */
	void (*step)(struct caller *c, size_t job);
	/* Each job must change tally(c, of) by `change`. NULL if step() checks an answer
	 * that confirms the effect. */
	long (*tally)(const struct caller *c, const char *of);
	const char *of;
	long change;
};

#define LAST SIZE_MAX

static int run_id; /* makes names and inboxes unique */
static size_t n_jobs, n_callers;
static char new_text[sizeof(NOTE)];
static char (*attempts)[ATTEMPT_BYTES]; /* by job */
static double deadline, times[TIMES_MAX];
static atomic_size_t n_begun;
static pthread_barrier_t start;

[[noreturn]] static void die(const char *what)
{
	fprintf(stderr, "crowd: %s: %s\n", what,
		errno != 0 ? strerror(errno) : "not expected");
	_exit(1);
}

static void expect(bool is_right, const char *answer)
{
	errno = 0;
	if (!is_right)
		die(answer);
}

static double now(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (double)ts.tv_sec + (double)ts.tv_nsec / 1e9;
}

static bool begins(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static void __attribute__((format(printf, 2, 3)))
say(const struct caller *c, const char *format, ...)
{
	char text[LINE_BYTES];
	va_list args;

	va_start(args, format);
	int n = vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	if (n > 0 && write(c->fd, text, (size_t)n) != n)
		die(c->target);
}

/* Read up to one of the bytes in ends, into c->line. Returns that byte. */
static int read_until(struct caller *c, const char *ends)
{
	for (size_t n = 0; n < sizeof(c->line); n++) {
		int byte = getc_unlocked(c->in);

		if (byte == EOF)
			break;
		c->line[n] = (char)byte;
		if (byte == '\0' || byte == ends[0] || byte == ends[1]) {
			c->line[n] = '\0';
			return byte;
		}
	}
	die(c->target);
}

static void read_bytes(struct caller *c, size_t n)
{
	if (n >= sizeof(c->line) || fread_unlocked(c->line, 1, n, c->in) != n)
		die(c->target);
	c->line[n] = '\0';
}

static void keep_job(struct caller *c, const char *text, size_t n)
{
	snprintf(c->job, sizeof(c->job), "%.*s", (int)n, text);
}

static void attach(struct caller *c, int fd)
{
	c->fd = fd;
	c->in = fd >= 0 ? fdopen(fd, "r") : NULL;
	if (c->in == NULL)
		die(c->target);
}

/* ---- ringfs ---- */

static void path_of(const struct caller *c, size_t job, const char *entry,
		    char path[PATH_MAX])
{
	const char *star = strrchr(c->target, '*');

	if (star == NULL)
		snprintf(path, PATH_MAX, "%s/%s", c->target, entry);
	else
		snprintf(path, PATH_MAX, "%.*s%zu/%s", (int)(star - c->target),
			 c->target, job % strtoul(star + 1, NULL, 10), entry);
}

static void write_text(const char *path, const char *text)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);

	if (fd < 0 || write(fd, text, strlen(text)) < 0 || close(fd) != 0)
		die(path);
}

static void write_note(const char *path)
{
	write_text(path, NOTE);
}

static void submit_file(struct caller *c, size_t job)
{
	char entry[64], path[PATH_MAX];

	if (job == LAST)
		return;
	snprintf(entry, sizeof(entry), "submit/%08x-%08zx", run_id, job);
	path_of(c, job, entry, path);
	write_note(path);
}

static void submit_scratch(struct caller *c, size_t job)
{
	char entry[64], scratch[PATH_MAX], path[PATH_MAX];

	if (job == LAST)
		return;
	snprintf(entry, sizeof(entry), "submit/.%08x-%08zx", run_id, job);
	path_of(c, job, entry, scratch);
	snprintf(entry, sizeof(entry), "submit/%08x-%08zx", run_id, job);
	path_of(c, job, entry, path);
	write_note(scratch);
	if (rename(scratch, path) != 0)
		die(path);
}

static void take_next(struct caller *c, size_t job)
{
	char entry[512] = "owned/", path[PATH_MAX];

	if (job == LAST)
		return;
	path_of(c, job, "next", path);
	int fd = open(path, O_RDWR | O_CLOEXEC);

	if (fd < 0 || read(fd, c->line, sizeof(c->line)) < 0 ||
	    fgetxattr(fd, "user.ring.key", entry + strlen(entry), 256) < 0)
		die(path);
	path_of(c, job, entry, path);
	if (unlink(path) != 0 || close(fd) != 0)
		die(path);
}

static void key_path(const struct caller *c, const char *dir, size_t job,
		     char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/%s/k%zu", c->target, dir, job + 1);
}

static void claim_key(struct caller *c, size_t job)
{
	char path[PATH_MAX];

	if (job == LAST)
		return;
	key_path(c, "keys", job, path);
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);

	if (fd < 0 || futimens(fd, NULL) != 0 || close(fd) != 0)
		die(path);
}

static void take_key(struct caller *c, size_t job)
{
	char from[PATH_MAX], to[PATH_MAX];

	if (job == LAST)
		return;
	key_path(c, "recover", job, from);
	key_path(c, "owned", job, to);
	if (rename(from, to) != 0)
		die(from);
}

static void finish_key(struct caller *c, size_t job)
{
	char path[PATH_MAX];

	if (job == LAST)
		return;
	key_path(c, "owned", job, path);
	if (unlink(path) != 0)
		die(path);
}

static void cycle_key(struct caller *c, size_t job)
{
	if (job == LAST)
		return;
	size_t unique = (size_t)run_id * n_jobs + job;

	claim_key(c, unique);
	finish_key(c, unique);
}

/* Writing the value that a name already has is not a change, so each run has its own. */
static void write_new_text(const char *path)
{
	write_text(path, new_text);
}

static void write_in(const struct caller *c, const char *dir, size_t job)
{
	char path[PATH_MAX];

	if (job == LAST)
		return;
	key_path(c, dir, job, path);
	write_new_text(path);
}

static void rename_in(const struct caller *c, const char *dir, size_t job)
{
	char scratch[PATH_MAX], path[PATH_MAX];

	if (job == LAST)
		return;
	snprintf(scratch, sizeof(scratch), "%s/%s/.k%zu", c->target, dir, job);
	key_path(c, dir, job, path);
	write_new_text(scratch);
	if (rename(scratch, path) != 0)
		die(path);
}

static void edit_note(struct caller *c, size_t job)
{
	write_in(c, "owned", job);
}

static void rename_note(struct caller *c, size_t job)
{
	rename_in(c, "owned", job);
}

static void write_value(struct caller *c, size_t job)
{
	write_in(c, "model", job);
}

static void rename_value(struct caller *c, size_t job)
{
	rename_in(c, "model", job);
}

static void append_event(struct caller *c, size_t topic)
{
	char path[PATH_MAX];

	key_path(c, "events", topic, path);
	c->fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
	if (c->fd < 0)
		die(path);
	say(c, NOTE "\n");
	if (close(c->fd) != 0)
		die(path);
}

static void append_to_one(struct caller *c, size_t job)
{
	if (job != LAST)
		append_event(c, 0);
}

static void append_to_own(struct caller *c, size_t job)
{
	if (job != LAST)
		append_event(c, c->number);
}

static void lock_name(const struct caller *c, size_t name)
{
	char path[PATH_MAX];

	key_path(c, "leaders", name, path);
	int fd = open(path, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);

	if (fd < 0 || flock(fd, LOCK_EX) != 0 || close(fd) != 0)
		die(path);
}

static void lock_new(struct caller *c, size_t job)
{
	if (job != LAST)
		lock_name(c, (size_t)run_id * n_jobs + job);
}

static void lock_own(struct caller *c, size_t job)
{
	if (job != LAST)
		lock_name(c, c->number);
}

/* A handler is given its path, so all paths are looked up before the clock starts. */
static void find_attempts(struct caller *c)
{
	if (c->number != 0)
		return;
	attempts = calloc(n_jobs, sizeof(*attempts));
	if (attempts == NULL)
		die("attempts");
	for (size_t job = 0; job < n_jobs; job++) {
		char path[PATH_MAX];

		key_path(c, "owned", job, path);
		if (getxattr(path, "user.ring.path", attempts[job],
			     ATTEMPT_BYTES - 1) < 0)
			die(path);
	}
}

static void save_checkpoint(struct caller *c, size_t job)
{
	char path[PATH_MAX], scratch[PATH_MAX];

	if (job == LAST)
		return;
	path_of(c, job, attempts[job], path);
	snprintf(scratch, sizeof(scratch), "%.*s/.tmp",
		 (int)(strrchr(path, '/') - path), path);
	write_new_text(scratch);
	if (rename(scratch, path) != 0)
		die(path);
}

static void move_to_done(const struct caller *c, const char *path)
{
	char to[PATH_MAX];

	snprintf(to, sizeof(to), "%s/done%s", c->target, strrchr(path, '/'));
	if (rename(path, to) != 0)
		die(path);
}

static void keep_attempt(struct caller *c, size_t job)
{
	char path[PATH_MAX];

	if (job == LAST)
		return;
	path_of(c, job, attempts[job], path);
	move_to_done(c, path);
}

/* Take a job and read its note. Sets its path, and leaves `take` open as c->fd. */
static void begin_attempt(struct caller *c, size_t job, char path[PATH_MAX])
{
	path_of(c, job, "take", path);
	c->fd = open(path, O_RDWR | O_CLOEXEC);
	ssize_t n = c->fd >= 0 ? read(c->fd, c->job, sizeof(c->job)) : -1;

	if (n <= 0)
		die(path);
	c->job[n - 1] = '\0';
	path_of(c, job, c->job, path);
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || read(fd, c->line, sizeof(c->line)) < 0 || close(fd) != 0)
		die(path);
}

static void work_and_remove(struct caller *c, size_t job)
{
	char path[PATH_MAX];

	if (job == LAST)
		return;
	begin_attempt(c, job, path);
	if (unlink(path) != 0 || close(c->fd) != 0)
		die(path);
}

static void work_and_move(struct caller *c, size_t job)
{
	char path[PATH_MAX];

	if (job == LAST)
		return;
	begin_attempt(c, job, path);
	move_to_done(c, path);
	if (close(c->fd) != 0)
		die(path);
}

static void claim_by_ctl(struct caller *c, size_t job)
{
	char path[PATH_MAX];

	if (job == LAST)
		return;
	path_of(c, job, "ctl", path);
	c->fd = open(path, O_WRONLY | O_CLOEXEC);
	if (c->fd < 0)
		die(path);
	say(c, "claim k%zu\n", job + 1);
	if (close(c->fd) != 0)
		die(path);
}

static void open_ctl(struct caller *c)
{
	char path[PATH_MAX];

	path_of(c, 0, "ctl", path);
	attach(c, open(path, O_RDWR | O_CLOEXEC));
}

static void submit_record(struct caller *c, size_t job)
{
	if (job == LAST)
		return;
	say(c, "records\nsubmit key=17:%08x-%08zx note=100:" NOTE "\n", run_id,
	    job);
	read_until(c, "\n");
	expect(begins(c->line, "ok "), c->line);
}

static void open_session(struct caller *c)
{
	open_ctl(c);
	say(c, "worker\n");
}

/* Read a record of a session. Returns whether it answers `want` or `finish`. */
static bool read_record(struct caller *c)
{
	int end = read_until(c, " \n");
	bool is_key = strcmp(c->line, "key") == 0;
	bool is_done = strcmp(c->line, "done") == 0;

	expect(is_key || is_done || strcmp(c->line, "policy") == 0, c->line);
	for (; end == ' '; end = getc_unlocked(c->in)) {
		read_until(c, "=");
		bool is_token = strcmp(c->line, "token") == 0;
		bool is_errno = strcmp(c->line, "errno") == 0;

		read_until(c, ":");
		read_bytes(c, strtoul(c->line, NULL, 10));
		if (is_key && is_token)
			keep_job(c, c->line, strlen(c->line));
		expect(!is_errno || strcmp(c->line, "0") == 0, "finish");
	}
	return is_key || is_done;
}

static int n_answers(const struct caller *c, size_t job)
{
	return (c->job[0] != '\0') + (job != LAST);
}

static void take_session(struct caller *c, size_t job)
{
	const char *want = job != LAST ? "want n=1:1\n" : "";

	if (c->job[0] != '\0')
		say(c, "finish token=%zu:%s\n%s", strlen(c->job), c->job, want);
	else
		say(c, "%s", want);
	for (int n = n_answers(c, job); n > 0;)
		n -= read_record(c);
}

/* ---- NATS and beanstalkd ---- */

static void dial(struct caller *c)
{
	const char *netns = strchr(c->target, '@');
	const char *port = strchr(c->target, ':');
	struct sockaddr_in to = {.sin_family = AF_INET};
	const int on = 1;

	expect(port != NULL, c->target);
	keep_job(c, c->target, (size_t)(port - c->target));
	expect(inet_pton(AF_INET, c->job, &to.sin_addr) == 1, c->target);
	c->job[0] = '\0';
	to.sin_port = htons((uint16_t)strtoul(port + 1, NULL, 10));
	if (netns != NULL &&
	    setns(open(netns + 1, O_RDONLY | O_CLOEXEC), CLONE_NEWNET) != 0)
		die(netns + 1);
	attach(c, socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
	if (setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on)) != 0 ||
	    connect(c->fd, (struct sockaddr *)&to, sizeof(to)) != 0)
		die(c->target);
}

#define INBOX "in.%x.%zu"

static void dial_nats(struct caller *c)
{
	dial(c);
	say(c, "CONNECT {\"verbose\":false}\r\nSUB " INBOX " 1\r\nPING\r\n",
	    run_id, c->number);
	do
		read_until(c, "\n");
	while (!begins(c->line, "PONG"));
}

/* Read the next message into c->line. A job has a subject for its
 * acknowledgement, which is kept. */
static void read_message(struct caller *c)
{
	for (read_until(c, "\n"); !begins(c->line, "MSG ");
	     read_until(c, "\n")) {
		expect(!begins(c->line, "-ERR"), c->line);
		if (begins(c->line, "PING"))
			say(c, "PONG\r\n");
	}
	const char *ack = strstr(c->line, "$JS.ACK.");

	if (ack != NULL)
		keep_job(c, ack, strcspn(ack, " "));
	read_bytes(c, strtoul(strrchr(c->line, ' '), NULL, 10) + 2);
	expect(strstr(c->line, "\"error\"") == NULL, c->line);
}

static void request(struct caller *c, const char *subject, const char *body)
{
	say(c, "PUB %s " INBOX " %zu\r\n%s\r\n", subject, run_id, c->number,
	    strlen(body), body);
	read_message(c);
}

static void publish(struct caller *c, size_t job)
{
	if (job == LAST)
		return;
	request(c, "jobs", NOTE);
	expect(strstr(c->line, "\"seq\"") != NULL, c->line);
}

static void pull(struct caller *c, size_t job)
{
	char next[128] = "";

	if (job != LAST)
		snprintf(next, sizeof(next),
			 "PUB $JS.API.CONSUMER.MSG.NEXT.jobs.crew " INBOX
			 " 1\r\n1\r\n",
			 run_id, c->number);
	if (c->job[0] != '\0')
		say(c, "PUB %s " INBOX " 0\r\n\r\n%s", c->job, run_id,
		    c->number, next);
	else
		say(c, "%s", next);
	int n_notes = 0;

	for (int n = n_answers(c, job); n > 0; n--) {
		read_message(c);
		n_notes += begins(c->line, NOTE);
	}
	expect(n_notes == (job != LAST), "pull");
}

/* A server that does not know a leader yet gives no answer. */
static void make_stream(const char *target)
{
	struct caller c = {.target = target};

	alarm(2);
	dial_nats(&c);
	request(&c, "$JS.API.STREAM.CREATE.jobs",
		"{\"name\":\"jobs\",\"subjects\":[\"jobs\"],\"num_replicas\":3,"
		"\"retention\":\"workqueue\",\"storage\":\"file\"}");
	request(&c, "$JS.API.CONSUMER.DURABLE.CREATE.jobs.crew",
		"{\"stream_name\":\"jobs\",\"config\":{\"durable_name\":"
		"\"crew\",\"ack_policy\":\"explicit\"}}");
}

static void put(struct caller *c, size_t job)
{
	if (job == LAST)
		return;
	say(c, "put 0 0 60 100\r\n" NOTE "\r\n");
	read_until(c, "\n");
	expect(begins(c->line, "INSERTED "), c->line);
}

static void reserve(struct caller *c, size_t job)
{
	const char *next = job != LAST ? "reserve\r\n" : "";

	if (c->job[0] != '\0')
		say(c, "delete %s\r\n%s", c->job, next);
	else
		say(c, "%s", next);
	for (int n = n_answers(c, job); n > 0; n--) {
		read_until(c, "\n");
		if (begins(c->line, "DELETED"))
			continue;
		expect(begins(c->line, "RESERVED "), c->line);
		const char *id = strchr(c->line, ' ') + 1;

		keep_job(c, id, strcspn(id, " "));
		read_bytes(c, strlen(NOTE) + 2);
	}
}

/* ---- Effects ---- */

static long count_names(const struct caller *c, const char *dir)
{
	char path[PATH_MAX];
	long n = 0;

	path_of(c, 0, dir, path);
	DIR *list = opendir(path);

	if (list == NULL)
		die(path);
	for (const struct dirent *e; (e = readdir(list)) != NULL;)
		n += e->d_name[0] != '.';
	closedir(list);
	return n;
}

/* Read the start of a file into text. Returns false if it does not exist. */
static bool read_text(const char *path, char text[LINE_BYTES])
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 && errno == ENOENT)
		return false;
	ssize_t n = fd >= 0 ? read(fd, text, LINE_BYTES - 1) : -1;

	if (n < 0 || close(fd) != 0)
		die(path);
	text[n] = '\0';
	return true;
}

static bool add_status(const struct caller *c, size_t queue, const char *name,
		       long *sum)
{
	char entry[32], path[PATH_MAX], text[LINE_BYTES];

	snprintf(entry, sizeof(entry), "status/%s", name);
	path_of(c, queue, entry, path);
	if (!read_text(path, text))
		return false;
	*sum += strtol(text, NULL, 10);
	return true;
}

/* Count the keys that are in dir, or that came through it. ringfs is asked in status/,
 * because a node starts to raise events in a directory when it is looked up. A queue has
 * no status/keys, and the servers that store nothing have no status/ at all. */
static long count_keys(const struct caller *c, const char *dir)
{
	const char *star = strrchr(c->target, '*');
	size_t n_queues = star != NULL ? strtoul(star + 1, NULL, 10) : 1;
	const char *name = strcmp(dir, "submit") == 0 ? "keys" : dir;
	long n = 0;

	for (size_t i = 0; i < n_queues; i++)
		if (!add_status(c, i, name, &n) &&
		    !(add_status(c, i, "waiting", &n) &&
		      add_status(c, i, "running", &n)))
			n += count_names(c, dir);
	return n;
}

/* Count the files of the jobs so far that have this run's text. Without dir, they are
 * the attempts. */
static long count_texts(const struct caller *c, const char *dir)
{
	char path[PATH_MAX], text[LINE_BYTES];
	long n = 0;

	for (size_t job = 0; job < n_begun && job < n_jobs; job++) {
		if (dir != NULL)
			key_path(c, dir, job, path);
		else
			path_of(c, job, attempts[job], path);
		n += read_text(path, text) && strcmp(text, new_text) == 0;
	}
	return n;
}

/* The topics must not be rotated meanwhile. */
static long count_events(const struct caller *c, const char *dir)
{
	char path[PATH_MAX];
	struct stat st;
	long n = 0;

	for (size_t topic = 0; topic < n_callers; topic++) {
		key_path(c, dir, topic, path);
		if (stat(path, &st) == 0)
			n += st.st_size / (long)strlen(NOTE "\n");
	}
	return n;
}

static long tally(const struct caller *c)
{
	return c->form->tally != NULL ? c->form->tally(c, c->form->of) : 0;
}

/* The first target may apply the changes that came through the others a moment later. */
static void check_effect(const struct caller *c, long before, size_t n)
{
	long wanted = c->form->change * (long)n, found;

	for (double end = now() + 5; (found = tally(c) - before) != wanted;) {
		if (now() > end) {
			(void)fprintf(stderr,
				      "crowd: %s: %zu jobs changed a count by "
				      "%ld instead of %ld\n",
				      c->form->name, n, found, wanted);
			_exit(1);
		}
		usleep(10000);
	}
}

/* ---- Measuring ---- */

static const struct form *form_named(const char *name)
{
	static const struct form forms[] = {
		{"file", NULL, submit_file, count_keys, "submit", 1},
		{"scratch", NULL, submit_scratch, count_keys, "submit", 1},
		{"next", NULL, take_next, count_keys, "keys", -1},
		{"record", open_ctl, submit_record, count_keys, "submit", 1},
		{"session", open_session, take_session, count_keys, "keys", -1},
		{"publish", dial_nats, publish, NULL, NULL, 0},
		{"pull", dial_nats, pull, NULL, NULL, 0},
		{"put", dial, put, NULL, NULL, 0},
		{"reserve", dial, reserve, NULL, NULL, 0},
		{"claim", NULL, claim_key, count_keys, "keys", 1},
		{"take", NULL, take_key, count_keys, "owned", 1},
		{"finish", NULL, finish_key, count_keys, "owned", -1},
		{"cycle", NULL, cycle_key, count_keys, "keys", 0},
		{"ctl", NULL, claim_by_ctl, count_keys, "keys", 1},
		{"checkpoint", find_attempts, save_checkpoint, count_texts,
		 NULL, 1},
		{"done", find_attempts, keep_attempt, count_keys, "done", 1},
		{"note", NULL, edit_note, count_texts, "owned", 1},
		{"note-mv", NULL, rename_note, count_texts, "owned", 1},
		{"value", NULL, write_value, count_texts, "model", 1},
		{"value-mv", NULL, rename_value, count_texts, "model", 1},
		{"topic", NULL, append_to_one, count_events, "events", 1},
		{"topics", NULL, append_to_own, count_events, "events", 1},
		{"lock", NULL, lock_new, count_names, "leaders", 1},
		{"relock", NULL, lock_own, NULL, NULL, 0},
		{"worker-rm", NULL, work_and_remove, count_keys, "keys", -1},
		{"worker-mv", NULL, work_and_move, count_keys, "done", 1},
	};

	for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++)
		if (strcmp(forms[i].name, name) == 0)
			return &forms[i];
	errno = EINVAL;
	die(name);
}

static int by_time(const void *a, const void *b)
{
	return (*(const double *)a > *(const double *)b) -
	       (*(const double *)a < *(const double *)b);
}

static double percentile_us(size_t n, size_t percent)
{
	n = n < TIMES_MAX ? n : TIMES_MAX;
	qsort(times, n, sizeof(*times), by_time);
	return times[n * percent / 100] * 1e6;
}

static void *call(void *data)
{
	struct caller *c = data;

	if (c->form->connect != NULL)
		c->form->connect(c);
	pthread_barrier_wait(&start); /* all are connected */
	pthread_barrier_wait(&start); /* the deadline is set */
	for (double begin = now(); begin < deadline;) {
		size_t job = n_begun++;

		if (job >= n_jobs)
			break;
		c->form->step(c, job);
		double end = now();

		if (job < TIMES_MAX)
			times[job] = end - begin;
		begin = end;
	}
	c->form->step(c, LAST);
	return NULL;
}

/* Start n threads, and return when all are connected. targets ends with NULL. */
static struct caller *gather(size_t n, const struct form *form, char **targets,
			     void *(*run)(void *))
{
	struct caller *callers = calloc(n, sizeof(*callers));
	char **target = targets;

	if (callers == NULL ||
	    pthread_barrier_init(&start, NULL, (unsigned)n + 1) != 0)
		die("callers");
	for (size_t i = 0; i < n; i++) {
		callers[i].form = form;
		callers[i].number = i;
		callers[i].target = *target;
		target = target[1] != NULL ? target + 1 : targets;
		errno = pthread_create(&callers[i].thread, NULL, run,
				       &callers[i]);
		if (errno != 0)
			die("thread");
	}
	pthread_barrier_wait(&start);
	return callers;
}

static void measure_rate(const struct form *form, double seconds,
			 char **targets)
{
	alarm((unsigned)seconds + PATIENCE_S);
	struct caller *callers = gather(n_callers, form, targets, call);
	long before = tally(&callers[0]);
	double begin = now();

	deadline = begin + seconds;
	pthread_barrier_wait(&start);
	for (size_t i = 0; i < n_callers; i++)
		pthread_join(callers[i].thread, NULL);
	size_t n = n_begun < n_jobs ? n_begun : n_jobs;
	double rate = (double)n / (now() - begin);

	check_effect(&callers[0], before, n);
	printf("%.0f %zu %.0f\n", rate, n, percentile_us(n, 50));
	free(callers);
}

static sem_t woken;
static double woken_at;

static void *wait_for_jobs(void *data)
{
	struct caller *c = data;

	open_session(c);
	say(c, "want n=1:1\n");
	pthread_barrier_wait(&start);
	for (;;) {
		c->job[0] = '\0';
		while (c->job[0] == '\0')
			read_record(c);
		woken_at = now();
		say(c, "finish token=%zu:%s\nwant n=1:1\n", strlen(c->job),
		    c->job);
		read_record(c);
		sem_post(&woken);
	}
	return NULL;
}

static void measure_waking(const struct form *form, size_t n_workers,
			   char **targets)
{
	/* All nodes apply the finish of a job before the next one comes. */
	const struct timespec pause = {.tv_nsec = 1000000};
	struct caller producer = {.target = targets[0]};
	static struct caller *workers; /* they run until the end */

	alarm(PATIENCE_S);
	sem_init(&woken, 0, 0);
	workers = gather(n_workers, NULL, targets + 1, wait_for_jobs);
	(void)workers;
	if (form->connect != NULL)
		form->connect(&producer);
	for (size_t job = 0; job < n_jobs; job++) {
		nanosleep(&pause, NULL);
		double begin = now();

		form->step(&producer, job);
		sem_wait(&woken);
		times[job % TIMES_MAX] = woken_at - begin;
	}
	printf("%.0f %.0f\n", percentile_us(n_jobs, 50),
	       percentile_us(n_jobs, 99));
	fflush(stdout);
	_exit(0); /* exit() would wait for the streams that the workers read */
}

static size_t count(const char *text)
{
	size_t n = strtoul(text, NULL, 10);

	expect(n > 0, text);
	return n;
}

int main(int argc, char **argv)
{
	run_id = (int)((long long)(now() * 1e3) & INT_MAX);
	snprintf(new_text, sizeof(new_text), "%0*d", (int)strlen(NOTE), run_id);
	if (argc == 3 && strcmp(argv[1], "stream") == 0) {
		make_stream(argv[2]);
	} else if (argc == 7 && strcmp(argv[1], "wake") == 0) {
		n_jobs = count(argv[4]);
		measure_waking(form_named(argv[2]), count(argv[3]), argv + 5);
	} else if (argc >= 6) {
		n_jobs = count(argv[4]);
		n_callers = count(argv[2]);
		measure_rate(form_named(argv[1]), strtod(argv[3], NULL),
			     argv + 5);
	} else {
		fprintf(stderr, "crowd: see the head of tests/bench/crowd.c\n");
		return 64;
	}
	return 0;
}
