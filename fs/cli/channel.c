/* SPDX-License-Identifier: MIT */
#include "fs/cli/channel.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <signal.h>
#include <poll.h>

#include "fs/cli/cli.h"
#include "gossip/base/util.h"

#define PIECE_BYTES (32 << 10)
#define WAKE_SIGNAL SIGRTMIN

static void *reader_thread_main(void *data)
{
	struct channel *s = data;
	char piece[PIECE_BYTES];

	while (s->error == 0) {
		ssize_t n = read(s->fd, piece, sizeof(piece));

		if (n > 0 && write_all(s->pipe, piece, (size_t)n) < 0)
			break;
		if (n == 0 || (n < 0 && errno != EINTR && errno != EAGAIN))
			s->error = n == 0 ? -ENOTCONN : -errno;
	}
	close(s->pipe);
	return NULL;
}

static void on_wake(int signo)
{
	(void)signo;
}

/* The thread blocks signals, so that the main thread receives them. */
static int start_reader(struct channel *s)
{
	sigset_t others;
	sigset_t was;
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -errno;
	fcntl(ends[0], F_SETFL, O_NONBLOCK);
	s->pipe = ends[1];
	sigaction(WAKE_SIGNAL, &(struct sigaction){.sa_handler = on_wake},
		  NULL);
	sigfillset(&others);
	sigdelset(&others, WAKE_SIGNAL);
	pthread_sigmask(SIG_SETMASK, &others, &was);
	int rc = pthread_create(&s->reader, NULL, reader_thread_main, s);

	pthread_sigmask(SIG_SETMASK, &was, NULL);
	if (rc == 0) {
		s->news = ends[0];
		return 0;
	}
	close(ends[0]);
	close(ends[1]);
	return -rc;
}

/* Interrupt the thread's read(2) with a signal. Repeat the signal, because it
 * may arrive just before the read begins. */
static void stop_reader(struct channel *s)
{
	s->error = -ECANCELED;
	close(s->news);
	while (pthread_tryjoin_np(s->reader, NULL) == EBUSY) {
		pthread_kill(s->reader, WAKE_SIGNAL);
		poll(NULL, 0, 1);
	}
}

int channel_open(struct channel *s, const char *dir, const char *line)
{
	char *path = xasprintf("%s/ctl", dir);

	*s = CHANNEL_CLOSED;
	s->fd = open(path, O_RDWR | O_CLOEXEC);
	int rc = s->fd < 0 ? cli_mount_error(path, -errno)
			   : write_all(s->fd, line, strlen(line));

	free(path);
	if (rc == 0)
		rc = start_reader(s);
	if (rc < 0)
		channel_close(s);
	return rc;
}

void channel_close(struct channel *s)
{
	if (s->news >= 0)
		stop_reader(s);
	if (s->fd >= 0)
		close(s->fd);
	text_finish(&s->in);
	*s = CHANNEL_CLOSED;
}

/* Write whole records in small groups, because the kernel would split a long
 * write in the middle of a record. */
int channel_send(const struct channel *s, struct text *records)
{
	struct span rest = {records->base, records->len};
	struct record r;
	int last = 0;

	while (rest.len > 0) {
		const char *from = rest.at;

		while (rest.at - from < PIECE_BYTES &&
		       record_take(&rest, &r) == 1)
			continue;
		if (rest.at == from)
			return -EINVAL;
		int rc = write_all(s->fd, from, (size_t)(rest.at - from));

		last = rc < 0 ? rc : last;
	}
	records->len = 0;
	return last;
}

int channel_receive(struct channel *s,
		    void (*on_record)(void *data, const struct record *r),
		    void *data)
{
	char piece[PIECE_BYTES];
	ssize_t n = sizeof(piece);
	struct record r;
	int rc = 0;

	while (rc == 0 && n == sizeof(piece)) {
		n = read(s->news, piece, sizeof(piece));
		if (n <= 0)
			return n == 0 ? s->error : 0;
		text_add(&s->in, piece, (size_t)n);
		struct span rest = {s->in.base, s->in.len};

		while ((rc = record_take(&rest, &r)) == 1)
			on_record(data, &r);
		if (rest.len > 0)
			memmove(s->in.base, rest.at, rest.len);
		s->in.len = rest.len;
	}
	return rc < 0 ? -EBADMSG : 0;
}

struct list_reader {
	void (*on_record)(void *data, const struct record *r);
	void *data;
	bool is_over;
};

static void on_list_record(void *data, const struct record *r)
{
	struct list_reader *l = data;

	if (record_is(r, "end"))
		l->is_over = true;
	else
		l->on_record(l->data, r);
}

int channel_ask(const char *dir, const char *request, uint64_t end_ms,
		void (*on_record)(void *data, const struct record *r),
		void *data)
{
	struct list_reader l = {.on_record = on_record, .data = data};
	struct channel ctl = CHANNEL_CLOSED;
	struct text records = {0};
	int rc = channel_open(&ctl, dir, "list\n");

	text_puts(&records, request);
	if (rc == 0)
		rc = channel_send(&ctl, &records);
	text_finish(&records);
	while (rc == 0 && !l.is_over) {
		uint64_t now_ms = boot_ms();

		if (now_ms >= end_ms) {
			rc = -ETIMEDOUT;
			break;
		}
		poll(&(struct pollfd){.fd = ctl.news, .events = POLLIN}, 1,
		     (int)least(end_ms - now_ms, INT32_MAX));
		rc = channel_receive(&ctl, on_list_record, &l);
	}
	channel_close(&ctl);
	return l.is_over ? 0 : rc;
}

int channel_list(const char *dir, const char *request,
		 void (*on_key)(void *data, const struct record *r), void *data)
{
	return channel_ask(dir, request, UINT64_MAX, on_key, data);
}
