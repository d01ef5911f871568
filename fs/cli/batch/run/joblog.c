/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/joblog.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/events.h"
#include "gossip/base/util.h"

static const char header[] = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\t"
			     "Exitval\tSignal\tCommand\n";

bool joblog_is(const char *joblog, const char *path, int fd)
{
	struct stat log, other;

	return stat(joblog + (joblog[0] == '+'), &log) == 0 &&
	       (path != NULL ? stat(path, &other) : fstat(fd, &other)) == 0 &&
	       S_ISREG(log.st_mode) && log.st_dev == other.st_dev &&
	       log.st_ino == other.st_ino;
}

/* If the results go to the same file, share their file offset, so that the log
 * and the results do not overwrite each other. */
static int open_file(struct joblog *log, const char *option)
{
	const int flags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC;
	bool is_stdout = strcmp(log->path, "-") == 0 ||
			 joblog_is(option, NULL, STDOUT_FILENO);

	log->is_shared = is_stdout || joblog_is(option, NULL, STDERR_FILENO);
	if (log->is_shared)
		return fcntl(is_stdout ? STDOUT_FILENO : STDERR_FILENO,
			     F_DUPFD_CLOEXEC, 3);
	int fd = open(log->path, flags | O_EXCL, 0666);

	log->is_created = fd >= 0;
	return fd >= 0 ? fd : open(log->path, flags, 0666);
}

void joblog_open(struct joblog *log, const char *verb, const char *path)
{
	bool appends = path[0] == '+';

	*log = (struct joblog){.path = path + appends, .appends = appends};
	log->fd = open_file(log, path);
	if (log->fd >= 0)
		return;
	cli_say(verb, "--joblog %s: %s", path, strerror(errno));
	exit(EX_OSERR);
}

int joblog_begin(struct joblog *log)
{
	if (log->fd < 0 || log->is_begun)
		return 0;
	log->is_begun = true;
	if (log->appends && lseek(log->fd, 0, SEEK_END) > 0)
		return 0;
	/* EINVAL: it is not a regular file. */
	if (!log->appends && !log->is_shared && ftruncate(log->fd, 0) < 0 &&
	    errno != EINVAL)
		return -errno;
	return write_all(log->fd, header, strlen(header));
}

void joblog_close(struct joblog *log)
{
	if (log->fd < 0)
		return;
	/* Another run may have begun to write it. */
	if (log->is_created && !log->is_begun &&
	    lseek(log->fd, 0, SEEK_END) == 0)
		unlink(log->path);
	close(log->fd);
}

/* A command's slot is not recorded, so {%} is left unexpanded. */
static void put_command(const struct batch *b, const char *item,
			struct text *out)
{
	size_t begin = out->len;

	if (b->pool.n_words == 0)
		text_puts(out, item);
	else
		template_put(b->template, item, "{%}", out);
	/* Replace newlines with NULs, as GNU parallel does. */
	for (size_t i = begin; i < out->len; i++)
		if (out->base[i] == '\n')
			out->base[i] = '\0';
}

/* An item that failed without an exit status or a signal gets Exitval -1, like
 * a job that timed out in GNU parallel. */
static void put_attempt(const struct event *last, const struct joblog_entry *e,
			struct text *out)
{
	int status = e->has_failed ? last->status : 0;
	int signo = status < 0 ? -status : 0;
	int exitval = signo != 0 ? 128 + signo : status;
	bool has_no_status =
		e->has_failed && (status == 0 || event_is(last, "timeout"));

	text_printf(out,
		    "%" PRIu64 "\t%s\t%.3f\t%10.3f\t0\t%" PRIu64 "\t%d\t%d\t",
		    e->number, last->node[0] != '\0' ? last->node : "-",
		    last->began,
		    last->ended > last->began ? last->ended - last->began : 0,
		    e->n_bytes, has_no_status ? -1 : exitval, signo);
}

int joblog_put(const struct cli_mount *m, const struct batch *b,
	       const struct joblog_entry *e, struct text *out)
{
	char *path = cli_key_path(m->keys_fd, e->key);
	struct event last = {.node = "", .outcome = ""};
	struct events events;
	int rc = events_read(m->keys_fd, path, &events);

	for (size_t i = 0; rc == 0 && i < events.n; i++)
		if (events.all[i].attempt != 0 && events.all[i].ended != 0)
			last = events.all[i];
	put_attempt(&last, e, out);
	put_command(b, e->item, out);
	text_puts(out, "\n");
	events_finish(&events);
	free(path);
	return rc == -ENOENT || rc == -ESTALE ? 0 : rc;
}
