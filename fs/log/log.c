/* SPDX-License-Identifier: MIT */
/* One record is one line: control characters are escaped, so that nobody can
 * forge a second line with the name of a key. Lines are written directly, but
 * between log_begin() and log_end() by the writer thread, with one write(2) for
 * all waiting lines.
 *
 * Thread: any. */
#include "fs/log/log.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fs/log/repeats.h"
#include "fs/text/json.h"
#include "fs/text/quote.h"
#include "gossip/base/apart.h"
#include "gossip/base/thread.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define TAIL_BYTES 65536
#define WAIT_BYTES (1u << 20) /* size of the writer's buffer */
#define END_S	   1
#define STAMP_SIZE sizeof("2026-11-21T04:05:06.789Z")

static const char *const level_names[] = {
	[LOG_LEVEL_ERROR] = "error",   [LOG_LEVEL_WARNING] = "warning",
	[LOG_LEVEL_NOTICE] = "notice", [LOG_LEVEL_INFO] = "info",
	[LOG_LEVEL_DEBUG] = "debug",
};

static struct {
	pthread_mutex_t lock;
	int level;
	bool json;
	char tail[TAIL_BYTES]; /* ring buffer with the latest output */
	uint64_t n_said;       /* bytes logged since the start */
	struct repeats repeats;

	pthread_t writer;
	bool has_writer, ending;
	pthread_cond_t waits; /* wakes the writer */
	struct text waiting;  /* for the writer; whole lines */
	uint64_t n_lost;      /* lines dropped for lack of room */

	char *path;	    /* the file that stderr is, or NULL */
	bool wants_reopen;  /* the writer must reopen it */
	bool wants_restart; /* the writer has: reopen it here, too */
} the_log = {
	.lock = PTHREAD_MUTEX_INITIALIZER,
	.level = LOG_LEVEL_INFO,
	.waits = PTHREAD_COND_INITIALIZER,
};

void log_set(enum log_level level, bool json)
{
	pthread_mutex_lock(&the_log.lock);
	the_log.level = (int)level;
	the_log.json = json;
	pthread_mutex_unlock(&the_log.lock);
}

int log_level_of(const char *word)
{
	for (int i = LOG_LEVEL_ERROR; i <= LOG_LEVEL_DEBUG; i++)
		if (strcasecmp(word, level_names[i]) == 0)
			return i;
	return -1;
}

static void stamp(char out[STAMP_SIZE])
{
	uint64_t us = wall_us();
	time_t s = (time_t)(us / 1000000);
	struct tm tm;
	char day[sizeof("2026-11-21T04:05:06")];

	gmtime_r(&s, &tm);
	if (strftime(day, sizeof(day), "%Y-%m-%dT%H:%M:%S", &tm) == 0)
		day[0] = '\0'; /* untested: a year of five digits */
	snprintf(out, STAMP_SIZE, "%s.%03uZ", day,
		 (unsigned)(us / 1000 % 1000));
}

static void add_json(struct text *x, int level, const char *line)
{
	char when[STAMP_SIZE];

	stamp(when);
	text_printf(x,
		    "{\"time\": \"%s\", \"level\": \"%s\", \"message\": ", when,
		    level_names[level]);
	json_add_string(x, line, strlen(line));
	text_puts(x, "}\n");
}

static void add_text(struct text *x, int level, const char *line)
{
	char when[STAMP_SIZE];

	stamp(when);
	text_printf(x, "%s %s: ", when, level_names[level]);
	quote_add(x, line, strlen(line));
	text_puts(x, "\n");
}

static void keep_tail(const char *bytes, size_t n)
{
	if (n > TAIL_BYTES) {
		bytes += n - TAIL_BYTES;
		n = TAIL_BYTES;
	}
	size_t at = (size_t)(the_log.n_said % TAIL_BYTES);
	size_t first = n < TAIL_BYTES - at ? n : TAIL_BYTES - at;
	memcpy(the_log.tail + at, bytes, first);
	memcpy(the_log.tail, bytes + first, n - first);
	the_log.n_said += n;
}

/* ---- The log file ----
 *
 * The writer has its own descriptor table, so a new file must be opened twice:
 * first by the writer, which may hang there; then by the next thread that logs,
 * for everything else that is written to stderr. The disk may be stuck by then.
 * Without O_CREAT that thread does not wait for it: the writer has the file
 * open, so the kernel knows it. */

/* Redirect stderr to the file at path, in all threads that share our descriptor
 * table. create is O_CREAT or 0. */
static int open_log_file(const char *path, int create)
{
	int fd = open(path,
		      O_WRONLY | O_APPEND | O_CLOEXEC | O_NOCTTY | O_NOFOLLOW |
			      create,
		      0600);

	if (fd < 0)
		return -errno;
	int rc = dup2(fd, STDERR_FILENO) < 0 ? -errno : 0;
	close(fd);
	return rc;
}

int log_open(const char *path)
{
	int rc = open_log_file(path, O_CREAT);

	if (rc < 0)
		return rc;
	pthread_mutex_lock(&the_log.lock);
	free(the_log.path);
	the_log.path = xstrdup(path);
	pthread_mutex_unlock(&the_log.lock);
	return 0;
}

void log_follow(void)
{
	if (the_log.path != NULL)
		open_log_file(the_log.path, 0);
}

void log_reopen(void)
{
	pthread_mutex_lock(&the_log.lock);
	the_log.wants_reopen = the_log.path != NULL && the_log.has_writer;
	pthread_cond_signal(&the_log.waits);
	pthread_mutex_unlock(&the_log.lock);
}

static bool is_file_full(size_t more)
{
	struct stat st;

	return fstat(STDERR_FILENO, &st) == 0 && S_ISREG(st.st_mode) &&
	       (uint64_t)st.st_size + more > LOG_FILE_MAX;
}

/* Begin a new file if asked to, or if more bytes would not fit. Called by the
 * writer. The path is never freed while there is a writer. */
static void renew_file(bool is_asked, size_t more)
{
	const char *path = the_log.path;

	if (path == NULL || (!is_asked && !is_file_full(more)))
		return;
	if (!is_asked) {
		char *old = xasprintf("%s.1", path);

		rename(path, old); /* if this fails, the file grows */
		free(old);
	}
	if (open_log_file(path, O_CREAT) < 0)
		return;
	pthread_mutex_lock(&the_log.lock);
	the_log.wants_restart = true;
	pthread_mutex_unlock(&the_log.lock);
}

/* Call this with the lock. */
static void say_or_queue(const struct text *x)
{
	if (!the_log.has_writer) {
		write_all(STDERR_FILENO, x->base, x->len);
	} else if (the_log.waiting.len + x->len > WAIT_BYTES) {
		the_log.n_lost++;
	} else {
		text_add(&the_log.waiting, x->base, x->len);
		pthread_cond_signal(&the_log.waits);
	}
}

/* Call this with the lock. */
static void say_line(int level, const char *message)
{
	struct text kept = {0}, journal = {0};
	char *line = xstrdup(message);

	quote_hide_secrets(line, false);
	if (the_log.json)
		add_json(&kept, level, line);
	else
		add_text(&kept, level, line);
	keep_tail(kept.base, kept.len);
	if (!the_log.json &&
	    quote_is_journal()) { /* the journal adds the time */
		text_printf(&journal, "<%d>", level);
		quote_add(&journal, line, strlen(line));
		text_puts(&journal, "\n");
		say_or_queue(&journal);
	} else {
		say_or_queue(&kept);
	}
	text_finish(&kept);
	text_finish(&journal);
	free(line);
}

/* Log the number of repetitions of lines whose time is over. Call this with the
 * lock. */
static void say_repeats(uint64_t now_ms)
{
	struct repeat again;

	while (repeats_take(&the_log.repeats, now_ms, &again)) {
		char *line = xasprintf("%zu time%s more: %s", again.n,
				       again.n == 1 ? "" : "s", again.line);

		say_line(again.level, line);
		free(line);
		free(again.line);
	}
}

/* Reopen the file if the writer has begun a new one. Call this with the lock,
 * but not from the writer. */
static void follow_writer(void)
{
	if (the_log.wants_restart)
		open_log_file(the_log.path, 0);
	the_log.wants_restart = false;
}

void log_line(int level, const char *line)
{
	int saved = errno;

	if (level < LOG_LEVEL_ERROR)
		level = LOG_LEVEL_ERROR;
	if (level > LOG_LEVEL_DEBUG)
		level = LOG_LEVEL_DEBUG;
	pthread_mutex_lock(&the_log.lock);
	if (!the_log.has_writer ||
	    !pthread_equal(pthread_self(), the_log.writer))
		follow_writer();
	if (level <= the_log.level) {
		uint64_t now_ms = boot_ms();

		say_repeats(now_ms);
		if (!repeats_add(&the_log.repeats, now_ms, level, line)) {
			say_repeats(UINT64_MAX);
			say_line(level, line);
		}
	}
	pthread_mutex_unlock(&the_log.lock);
	errno = saved;
}

/* The next task of the writer. */
struct errand {
	struct text lines;
	uint64_t n_lost;
	bool reopen;
};

/* Wait until there is something to write, or to log: repetitions are logged when
 * their time is over. Call this with the lock. */
static void wait_for_lines(void)
{
	uint64_t now_ms = boot_ms();
	uint64_t due_ms = repeats_due_ms(&the_log.repeats, now_ms);
	struct timespec until;

	if (due_ms == UINT64_MAX) {
		pthread_cond_wait(&the_log.waits, &the_log.lock);
		return;
	}
	clock_gettime(CLOCK_MONOTONIC, &until);
	if (due_ms > now_ms)
		until.tv_sec += (time_t)((due_ms - now_ms) / 1000 + 1);
	pthread_cond_clockwait(&the_log.waits, &the_log.lock, CLOCK_MONOTONIC,
			       &until);
	say_repeats(boot_ms());
}

/* Take everything that waits, or wait for something. Returns false at the end.
 * Call this with the lock. */
static bool take_errand(struct errand *out)
{
	while (the_log.waiting.len == 0 && !the_log.wants_reopen &&
	       !the_log.ending)
		wait_for_lines();
	*out = (struct errand){the_log.waiting, the_log.n_lost,
			       the_log.wants_reopen};
	the_log.waiting = (struct text){0};
	the_log.n_lost = 0;
	the_log.wants_reopen = false;
	return out->lines.len > 0 || out->reopen;
}

static void *writer(void *arg)
{
	struct errand e;

	pthread_mutex_lock(&the_log.lock);
	while (take_errand(&e)) {
		pthread_mutex_unlock(&the_log.lock);
		renew_file(e.reopen, e.lines.len);
		write_all(STDERR_FILENO, e.lines.base, e.lines.len);
		text_finish(&e.lines);
		if (e.n_lost > 0)
			log_warning("%llu lines before this one were lost: the "
				    "log could not be written in time",
				    (unsigned long long)e.n_lost);
		pthread_mutex_lock(&the_log.lock);
	}
	pthread_mutex_unlock(&the_log.lock);
	return arg;
}

void log_begin(void)
{
	pthread_mutex_lock(&the_log.lock);
	follow_writer(); /* the new thread inherits our descriptors */
	the_log.ending = false;
	the_log.has_writer = apart_start(&the_log.writer, writer, NULL) == 0;
	if (the_log.has_writer)
		pthread_setname_np(the_log.writer, "ringfs-writer");
	pthread_mutex_unlock(&the_log.lock);
}

void log_end(void)
{
	pthread_mutex_lock(&the_log.lock);
	bool had_writer = the_log.has_writer;
	say_repeats(UINT64_MAX);
	the_log.ending = true;
	pthread_cond_signal(&the_log.waits);
	pthread_mutex_unlock(&the_log.lock);
	if (!had_writer)
		return;
	if (!thread_join_until(the_log.writer, boot_ms() + END_S * 1000)) {
		pthread_detach(the_log.writer);
		return;
	}
	pthread_mutex_lock(&the_log.lock);
	the_log.has_writer = false;
	pthread_mutex_unlock(&the_log.lock);
}

static void log_v(int level, const char *format, va_list args)
{
	char *line = NULL;

	if (vasprintf(&line, format, args) < 0)
		return; /* untested: an invalid format in our own code */
	log_line(level, line);
	free(line);
}

void log_error(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	log_v(LOG_LEVEL_ERROR, format, args);
	va_end(args);
}

void log_warning(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	log_v(LOG_LEVEL_WARNING, format, args);
	va_end(args);
}

/* Return a format that takes the same arguments, but prints no string. It ends at
 * a string conversion with flags, a width or a precision. free() releases it. */
static char *hide_strings(const char *format)
{
	struct text out = {0};

	for (const char *at = format; *at != '\0';) {
		size_t len = *at == '%' ? 2 + strspn(at + 1,
						     "-+ #'.*0123456789hjltz")
					: 1;

		if (*at != '%' || at[len - 1] != 's')
			text_add(&out, at, len);
		else if (len == 2)
			text_puts(&out, "(private)%.0s");
		else
			break;
		at += strnlen(at, len);
	}
	text_add(&out, "", 1);
	return out.base;
}

void log_warning_in(const char *private_queue, int rc, const char *format, ...)
{
	bool is_private = private_queue != NULL;
	char *used = is_private ? hide_strings(format) : xstrdup(format);
	char *line = NULL;
	va_list args;

	va_start(args, format);
	if (vasprintf(&line, used, args) >= 0) {
		log_warning("%s%s%s%s%s", line, rc != 0 ? ": " : "",
			    rc != 0 ? strerror(-rc) : "",
			    is_private ? "; in queue " : "",
			    is_private ? private_queue : "");
		free(line);
	}
	va_end(args);
	free(used);
}

void log_info(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	log_v(LOG_LEVEL_INFO, format, args);
	va_end(args);
}

void log_debug(const char *format, ...)
{
	va_list args;

	va_start(args, format);
	log_v(LOG_LEVEL_DEBUG, format, args);
	va_end(args);
}

char *log_tail(size_t *len)
{
	pthread_mutex_lock(&the_log.lock);
	uint64_t said = the_log.n_said;
	size_t n = said < TAIL_BYTES ? (size_t)said : TAIL_BYTES;
	size_t at = (size_t)((said - n) % TAIL_BYTES);
	size_t first = n < TAIL_BYTES - at ? n : TAIL_BYTES - at;
	char *out = xmalloc(n + 1);
	memcpy(out, the_log.tail + at, first);
	memcpy(out + first, the_log.tail, n - first);
	pthread_mutex_unlock(&the_log.lock);
	/* Drop the first line if its beginning was overwritten. */
	char *line = said > n ? memchr(out, '\n', n) : NULL;
	size_t cut = line == NULL ? 0 : (size_t)(line + 1 - out);
	memmove(out, out + cut, n - cut);
	*len = n - cut;
	return out;
}
