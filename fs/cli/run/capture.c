/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/capture.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utlist.h>

#include "fs/cli/run/relay.h"
#include "fs/output/wire.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

/* Maximum delay before a running command's output is sent to the daemon. */
#define SEND_MS	      200
#define BUSY_RETRY_MS 5	  /* retry delay after EAGAIN or EBUSY */
#define RETRY_MS      100 /* retry delay after other errors */
#define PAUSE_MS      50  /* retry delay while a batch waits for space */
/* Interval between OUTPUT_MAY_START requests while commands print little. */
#define ASK_MS 1000
/* Close OUTPUT_CTL after this idle time, because it keeps the mount busy. */
#define IDLE_MS 300
/* Target size of a write. Linux before 4.20 splits FUSE writes at 128 KiB. */
#define WRITE_BYTES (96u << 10)
/* Stop reading the pipes while this much output waits to be forwarded. */
#define RELAY_BYTES (64u << 10)
#define PIPE_BYTES  (1u << 20) /* largest pipe of an unprivileged user */
/* Output up to this size does not trigger an extra OUTPUT_MAY_START request. */
#define SHORT_BYTES    512
#define EVENTS_AT_ONCE 64
/* A command is "quick" if it exits within this time and has short output. */
#define QUICK_MS 20
/* After this many quick commands in a row, expect the next to be quick. */
#define QUICK_SERIES 16
/* Maximum number of enlarged pipes. Once a user's pipes total 64 MiB, Linux
 * gives new ones the minimum size. */
#define WIDE_PIPES_MAX 16

struct stream {
	struct capture *capture;
	int fd; /* the read end of its pipe; -1: none */
	bool is_watched;
	bool is_wide;	   /* the pipe was enlarged to OUTPUT_APPEND_BYTES */
	bool is_mid_line;  /* the last byte was not a newline */
	uint64_t size;	   /* total bytes read from the pipe */
	struct buf unsent; /* the bytes from offset `at` are not yet sent */
	size_t at;
	uint32_t n_sending; /* unsent bytes included in the current write */
};

struct capture {
	struct captures *all;
	struct stream streams[OUTPUT_N_STREAMS];
	uint64_t id;
	uint32_t attempt;
	/* The attempt number before capture_resume(), until the daemon has been
	 * told of the change; else 0. */
	uint32_t former;
	uint64_t send_ms; /* when to send to the daemon; 0: nothing to send */
	/* Deadline for the pipes to close after a success, or 0. */
	uint64_t linger_ms;
	char *late_warning; /* see capture_set_late_warning(); or NULL */
	uint64_t begun_ms;
	/* The command is expected to be quick, so its pipes are read only when
	 * it exits or after QUICK_MS. This saves up to three wake-ups. */
	bool is_unwatched;
	bool is_sending, has_sent, has_ended, is_incomplete, is_released;
	bool has_succeeded;
	bool is_bounded; /* only the head and the tail of stdout are needed */
	/* A write was refused for lack of space. Send this capture in a write
	 * of its own, to learn whether it was the cause. */
	bool sends_alone;
	uint64_t blocked_ms; /* when the daemon first had no space, or 0 */
	size_t tail_len;
	char tail[CAPTURE_TAIL_BYTES];
	struct capture *prev, *next;
};

struct captures {
	struct captures_config config;
	bool forwards[OUTPUT_N_STREAMS];
	bool prints_to_terminal, is_mid_line;
	struct capture *captures;
	int epoll;
	bool watches_relay;
	int ctl; /* descriptor of OUTPUT_CTL, or -1 */
	uint64_t head_bytes;
	uint64_t used_ms;    /* time of the last attempt to send output */
	uint64_t retry_ms;   /* do not send output before this time */
	uint64_t failing_ms; /* when writes began to fail, or 0 */
	bool limits_waiting;
	/* Quick commands in a row, up to QUICK_SERIES. */
	unsigned n_quick;
	unsigned n_wide;	  /* open pipes with is_wide */
	bool needs_short_appends; /* the kernel has split a long write */
	/* The answer to OUTPUT_MAY_START, and when to ask again. */
	bool is_batch;
	enum captures_pause pause;
	uint64_t asked_ms, ask_ms;
};

static enum output_stream stream_id(const struct stream *s)
{
	return s == s->capture->streams ? OUTPUT_STDOUT : OUTPUT_STDERR;
}

static size_t n_unsent(const struct stream *s)
{
	return s->unsent.len - s->at;
}

static bool has_short_output(const struct capture *c)
{
	return c->streams[OUTPUT_STDOUT].size +
		       c->streams[OUTPUT_STDERR].size <=
	       SHORT_BYTES;
}

static bool is_daemon_stalled(const struct captures *all)
{
	return !all->is_batch && all->failing_ms != 0 &&
	       all->used_ms >= all->failing_ms + CAPTURE_STALL_MS;
}

/* Once the head of a stream is full, the daemon keeps only the tail. So the
 * middle need not be sent, and a command with huge output is not slowed
 * down. */
static bool is_past_head(const struct stream *s)
{
	return (s->capture->is_bounded || stream_id(s) == OUTPUT_STDERR) &&
	       s->size - n_unsent(s) >= s->capture->all->head_bytes;
}

static bool may_drop_output(const struct stream *s)
{
	return is_past_head(s) || is_daemon_stalled(s->capture->all);
}

/* Return the size limit of one append record for s. Only the unbounded stdout
 * of a batch uses long records, because bounded output is dropped in whole
 * records. */
static size_t max_append_bytes(const struct stream *s)
{
	const struct capture *c = s->capture;
	bool is_long = stream_id(s) == OUTPUT_STDOUT && c->all->is_batch &&
		       !c->is_bounded && !c->all->needs_short_appends &&
		       c->all->head_bytes >= OUTPUT_APPEND_BYTES;

	return is_long ? OUTPUT_APPEND_BYTES : OUTPUT_PIECE_BYTES;
}

/* ---- Reading the pipes ---- */

static void set_watched(struct stream *s, bool on)
{
	struct epoll_event e = {.events = EPOLLIN, .data.ptr = s};

	if (s->is_watched != on)
		epoll_ctl(s->capture->all->epoll,
			  on ? EPOLL_CTL_ADD : EPOLL_CTL_DEL, s->fd, &e);
	s->is_watched = on;
}

static void close_pipe(struct stream *s)
{
	if (s->fd < 0)
		return;
	/* close() alone does not remove the pipe from epoll while a forked
	 * child has a copy. */
	set_watched(s, false);
	close(s->fd);
	s->fd = -1;
	s->capture->all->n_wide -= s->is_wide;
}

static void enlarge_pipe(struct stream *s)
{
	struct captures *all = s->capture->all;

	if (s->is_wide || all->n_wide == WIDE_PIPES_MAX)
		return;
	s->is_wide = fcntl(s->fd, F_SETPIPE_SZ, OUTPUT_APPEND_BYTES) > 0;
	all->n_wide += s->is_wide;
}

static void update_stderr_tail(struct capture *c, const char *bytes, size_t n)
{
	size_t n_new = least(n, sizeof(c->tail));
	size_t n_old = least(c->tail_len, sizeof(c->tail) - n_new);

	memmove(c->tail, c->tail + c->tail_len - n_old, n_old);
	memcpy(c->tail + n_old, bytes + n - n_new, n_new);
	c->tail_len = n_old + n_new;
}

/* Return a pointer to space for n more bytes in s->unsent. If output may be
 * dropped, first discard all but its tail. */
static char *reserve_buffer(struct stream *s, size_t n)
{
	if (may_drop_output(s) && n_unsent(s) > OUTPUT_TAIL_BYTES)
		s->at = s->unsent.len - OUTPUT_TAIL_BYTES;
	if (s->at > 0 && s->at >= n_unsent(s)) {
		s->unsent.len -= s->at;
		memmove(s->unsent.base, s->unsent.base + s->at, s->unsent.len);
		s->at = 0;
	}
	if (s->unsent.cap - s->unsent.len < n)
		buf_grow(&s->unsent, n);
	return (char *)s->unsent.base + s->unsent.len;
}

/* Account for n bytes that were written to the space from reserve_buffer(), and
 * schedule their sending. */
static void commit_buffer(struct stream *s, size_t n)
{
	struct capture *c = s->capture;

	s->unsent.len += n;
	s->size += n;
	s->is_mid_line = s->unsent.base[s->unsent.len - 1] != '\n';
	if (c->blocked_ms != 0)
		return;
	if (n_unsent(s) >= max_append_bytes(s) && !is_past_head(s))
		c->send_ms = boot_ms();
	else if (c->send_ms == 0)
		c->send_ms = boot_ms() + SEND_MS;
}

/* Read directly into the stream's buffer, until the unsent bytes are a multiple
 * of OUTPUT_APPEND_BYTES. Returns the number of bytes read. */
static size_t read_in_place(struct stream *s)
{
	size_t room = OUTPUT_APPEND_BYTES - n_unsent(s) % OUTPUT_APPEND_BYTES;

	enlarge_pipe(s);
	ssize_t n = read(s->fd, reserve_buffer(s, room), room);

	if (n == 0)
		close_pipe(s);
	if (n <= 0)
		return 0;
	commit_buffer(s, (size_t)n);
	return (size_t)n;
}

/* Read once from the pipe, and forward and buffer the data. Returns the number
 * of bytes read, or 0 if none are available. */
static size_t read_piece(struct stream *s)
{
	static char piece[OUTPUT_PIECE_BYTES];
	struct capture *c = s->capture;

	if (s->fd >= 0 && s->size >= sizeof(piece) && !c->has_ended &&
	    max_append_bytes(s) > sizeof(piece) &&
	    !c->all->forwards[stream_id(s)])
		return read_in_place(s);
	bool is_stderr = stream_id(s) == OUTPUT_STDERR;
	ssize_t n = s->fd < 0 ? -1 : read(s->fd, piece, sizeof(piece));

	if (n == 0)
		close_pipe(s);
	if (n <= 0)
		return 0;
	if (c->all->forwards[stream_id(s)])
		relay_put_to(is_stderr ? STDERR_FILENO : STDOUT_FILENO, piece,
			     (size_t)n);
	if (c->all->forwards[stream_id(s)] &&
	    (is_stderr || c->all->prints_to_terminal))
		c->all->is_mid_line = piece[n - 1] != '\n';
	if (is_stderr)
		update_stderr_tail(c, piece, (size_t)n);
	if (c->all->config.keeps && !c->has_ended) {
		memcpy(reserve_buffer(s, (size_t)n), piece, (size_t)n);
		commit_buffer(s, (size_t)n);
	}
	return (size_t)n;
}

/* Read only what is available now: a process that the command left behind may
 * write forever. */
static void drain_pipes(struct capture *c)
{
	for (size_t i = 0; i < OUTPUT_N_STREAMS; i++)
		for (size_t sum = 0, n = 1; n > 0 && sum <= PIPE_BYTES;
		     sum += n)
			n = read_piece(&c->streams[i]);
}

static void read_ready_pipes(const struct captures *all)
{
	struct epoll_event events[EVENTS_AT_ONCE];
	int n = epoll_wait(all->epoll, events, EVENTS_AT_ONCE, 0);

	for (int i = 0; i < n; i++)
		if (events[i].data.ptr != NULL)
			read_piece(events[i].data.ptr);
}

/* Watch the pipes whose buffers have room. */
static void update_epoll_set(struct captures *all)
{
	struct epoll_event e = {.events = EPOLLIN};
	int relay = relay_progress_fd();
	bool is_full = relay_backlog() >= RELAY_BYTES;

	if (all->watches_relay != is_full)
		epoll_ctl(all->epoll, is_full ? EPOLL_CTL_ADD : EPOLL_CTL_DEL,
			  relay, &e);
	all->watches_relay = is_full;
	for (struct capture *c = all->captures; c != NULL; c = c->next)
		for (size_t i = 0; i < OUTPUT_N_STREAMS; i++) {
			struct stream *s = &c->streams[i];
			bool has_room = n_unsent(s) < OUTPUT_TAIL_BYTES ||
					may_drop_output(s);

			set_watched(s, s->fd >= 0 && has_room &&
					       !c->is_unwatched &&
					       !(is_full && all->forwards[i]));
		}
}

/* ---- Writing to the daemon ---- */

static int write_ctl(struct captures *all, const struct buf *message)
{
	if (all->ctl < 0) {
		char *path = xasprintf("%s/" OUTPUT_CTL, all->config.dir);
		uint64_t head;

		all->ctl = open(path, O_RDWR | O_CLOEXEC);
		free(path);
		if (all->ctl < 0 || read(all->ctl, &head, sizeof(head)) != 8)
			return -ENOTCONN;
		all->head_bytes = le64toh(head);
	}
	return write(all->ctl, message->base, message->len) < 0 ? -errno : 0;
}

/* Add to message the next piece of each stream of c, as far as there is
 * room. Only the last append may go past WRITE_BYTES: if the kernel splits the
 * write, the daemon then sees a truncated record, and accepts nothing. */
static void put_appends(struct capture *c, struct buf *message)
{
	struct output_append a = {.name = {.id = c->id, .attempt = c->attempt},
				  .former = c->former,
				  .flags = c->has_sent ? 0 : OUTPUT_FIRST};
	size_t room = WRITE_BYTES - message->len;
	bool is_last = c->has_ended && !c->is_incomplete;

	for (size_t i = 0; i < OUTPUT_N_STREAMS; i++) {
		struct stream *s = &c->streams[i];

		s->n_sending =
			least(n_unsent(s), least(room, OUTPUT_PIECE_BYTES));
		room -= s->n_sending;
		if (max_append_bytes(s) > OUTPUT_PIECE_BYTES &&
		    n_unsent(&c->streams[OUTPUT_STDERR]) == 0)
			s->n_sending = least(n_unsent(s), max_append_bytes(s));
		is_last &= s->n_sending == n_unsent(s);
		a.sizes[i] = s->size - n_unsent(s);
	}
	for (size_t i = 0; i < OUTPUT_N_STREAMS; i++) {
		const struct stream *s = &c->streams[i];
		bool is_final = i == OUTPUT_STDERR ||
				c->streams[OUTPUT_STDERR].n_sending == 0;

		if (s->n_sending == 0 && !is_final)
			continue;
		a.stream = (uint8_t)i;
		a.len = s->n_sending;
		a.bytes = a.len > 0 ? s->unsent.base + s->at : NULL;
		a.sizes[i] += a.len;
		a.flags |= c->is_bounded ? 0 : OUTPUT_CAN_WAIT;
		if (is_final && is_last)
			a.flags |= OUTPUT_LAST |
				   (c->has_succeeded ? OUTPUT_SUCCEEDED : 0);
		output_put_append(message, &a);
		if (is_final)
			return;
		a.flags = a.former = 0;
	}
}

/* The daemon has accepted the records from put_appends(). */
static void on_sent(struct capture *c)
{
	size_t n_left = 0;

	for (size_t i = 0; i < OUTPUT_N_STREAMS; i++) {
		c->streams[i].at += c->streams[i].n_sending;
		n_left += n_unsent(&c->streams[i]);
	}
	c->has_sent = true;
	c->sends_alone = false;
	c->blocked_ms = 0;
	c->former = 0;
	if (n_left > 0)
		return;
	c->send_ms = 0;
	if (c->has_ended && c->all->is_batch && !has_short_output(c))
		/* Check for space before the next command starts. */
		c->all->ask_ms = 0;
}

/* The daemon has refused a write with ENOBUFS or EFBIG. It does not say for
 * which capture, so each of them first tries again alone. */
static void on_no_space(struct capture *c, int rc, uint64_t now_ms)
{
	if (!c->sends_alone) {
		c->sends_alone = true;
		return;
	}
	if (c->blocked_ms == 0)
		c->blocked_ms = c->all->ask_ms = now_ms;
	if (rc == -EFBIG || (c->all->limits_waiting &&
			     now_ms >= c->blocked_ms + CAPTURE_STALL_MS)) {
		c->is_bounded = true;
		c->blocked_ms = 0;
		return;
	}
	c->send_ms = now_ms + PAUSE_MS;
	/* Give the pipes more time to close, because a filter such as tee is
	 * blocked while the output waits for space. */
	if (c->linger_ms != 0)
		c->linger_ms = now_ms + CAPTURE_LINGER_MS;
}

/* Track how long writes to the daemon have been failing, and schedule the retry
 * after an error. */
static void record_write_result(struct captures *all, int rc)
{
	uint64_t now_ms = boot_ms();
	bool is_busy = rc == -EAGAIN || rc == -EBUSY;

	if (rc == 0 || rc == -EBUSY)
		all->failing_ms = 0;
	else if (all->failing_ms == 0 ||
		 now_ms > all->used_ms + CAPTURE_STALL_MS)
		all->failing_ms = now_ms;
	all->used_ms = now_ms;
	if (rc != 0)
		all->retry_ms = now_ms + (is_busy ? BUSY_RETRY_MS : RETRY_MS);
	if (rc != 0 && !is_busy)
		fd_close(&all->ctl);
}

static void put_due_appends(struct captures *all, uint64_t now_ms,
			    struct buf *message)
{
	for (struct capture *c = all->captures;
	     c != NULL && message->len < WRITE_BYTES; c = c->next) {
		if (c->send_ms == 0 || c->send_ms > now_ms ||
		    (c->sends_alone && message->len > 0))
			continue;
		c->is_sending = true;
		if (message->len == 0)
			buf_u8(message, OUTPUT_STORE);
		put_appends(c, message);
		if (c->sends_alone)
			return;
	}
}

/* Send the output that is due, in one write. Returns whether the caller should
 * try another write. */
static bool send_due_output(struct captures *all, uint64_t now_ms)
{
	struct buf message = {0};
	struct capture *c;

	put_due_appends(all, now_ms, &message);
	if (message.len == 0)
		return false;
	int rc = write_ctl(all, &message);
	bool is_refused = rc == -ENOBUFS || rc == -EFBIG;

	all->needs_short_appends |= rc == -EINVAL;
	free(message.base);
	record_write_result(all, is_refused ? 0 : rc);
	if (now_ms >= all->asked_ms + ASK_MS)
		all->ask_ms = now_ms;
	for (c = all->captures; c != NULL; c = c->next) {
		if (c->is_sending && rc == 0)
			on_sent(c);
		else if (c->is_sending && is_refused)
			on_no_space(c, rc, now_ms);
		c->is_sending = false;
	}
	/* Rotate the list, so that one command cannot starve the others. */
	c = all->captures;
	if (rc == 0 && c != NULL && c->next != NULL) {
		DL_DELETE(all->captures, c);
		DL_APPEND(all->captures, c);
	}
	return rc == 0 || is_refused;
}

/* Ask the daemon whether it has space for the output of another command, and
 * set all->pause. The reply also shows whether the queue is a batch. */
static void ask_may_start(struct captures *all, uint64_t now_ms)
{
	struct buf message = {0};

	all->asked_ms = now_ms;
	all->ask_ms = UINT64_MAX;
	if (!all->config.keeps || all->config.queue == NULL)
		return;
	buf_u8(&message, OUTPUT_MAY_START);
	buf_put(&message, all->config.queue, strlen(all->config.queue));
	int rc = write_ctl(all, &message);

	free(message.base);
	if (rc == -EBUSY) {
		all->is_batch = true;
		all->ask_ms = now_ms + PAUSE_MS;
		return;
	}
	all->pause = rc == -ENOBUFS  ? CAPTURES_UNRECEIVED
		     : rc == -ENOSPC ? CAPTURES_DISK_LOW
				     : CAPTURES_NO_PAUSE;
	if (rc == 0 || rc == -ENOENT || all->pause != CAPTURES_NO_PAUSE)
		all->is_batch = rc != -ENOENT;
	else /* the daemon is gone */
		fd_close(&all->ctl);
	if (all->pause != CAPTURES_NO_PAUSE)
		all->ask_ms = now_ms + PAUSE_MS;
}

/* ---- All captures ---- */

static void capture_free(struct capture *c)
{
	for (size_t i = 0; i < OUTPUT_N_STREAMS; i++) {
		close_pipe(&c->streams[i]);
		free(c->streams[i].unsent.base);
	}
	assert(c != c->all->captures || c->prev == c || c->next != NULL);
	DL_DELETE(c->all->captures, c);
	free(c->late_warning);
	free(c);
}

static bool can_free(const struct capture *c)
{
	return c->is_released && !capture_is_open(c);
}

static bool is_dev_null(int fd)
{
	struct stat st, null;

	return fstat(fd, &st) == 0 && stat("/dev/null", &null) == 0 &&
	       S_ISCHR(st.st_mode) && st.st_rdev == null.st_rdev;
}

struct captures *captures_create(const struct captures_config *config)
{
	int epoll = epoll_create1(EPOLL_CLOEXEC);

	if (epoll < 0)
		return NULL;
	struct captures *all = xmalloc(sizeof(*all));

	*all = (struct captures){
		.config = *config,
		.forwards = {!config->is_quiet && !is_dev_null(STDOUT_FILENO),
			     !config->is_quiet && !is_dev_null(STDERR_FILENO)},
		.prints_to_terminal = isatty(STDOUT_FILENO),
		.epoll = epoll,
		.ctl = -1,
		.head_bytes = UINT64_MAX};
	return all;
}

/* If the pipe of s is still open when the worker exits, start cat(1) to read
 * it. Otherwise a background process of the command would get SIGPIPE. */
static void hand_pipe_to_cat(const struct stream *s)
{
	char name[] = "cat", *argv[] = {name, NULL};
	posix_spawn_file_actions_t actions;
	pid_t pid;

	if (s->fd < 0 || posix_spawn_file_actions_init(&actions) != 0)
		return;
	fcntl(s->fd, F_SETFL, 0);
	int rc =
		posix_spawn_file_actions_adddup2(&actions, s->fd, STDIN_FILENO);

	if (!s->capture->all->forwards[stream_id(s)])
		rc |= posix_spawn_file_actions_addopen(
			&actions, STDOUT_FILENO, "/dev/null", O_WRONLY, 0);
	else if (stream_id(s) == OUTPUT_STDERR)
		rc |= posix_spawn_file_actions_adddup2(&actions, STDERR_FILENO,
						       STDOUT_FILENO);
	/* Redirect cat's stderr, so that a reader of the worker's stderr does
	 * not needlessly wait for cat to exit. */
	rc |= posix_spawn_file_actions_addopen(&actions, STDERR_FILENO,
					       "/dev/null", O_WRONLY, 0);
	if (rc == 0)
		posix_spawnp(&pid, name, &actions, NULL, argv, environ);
	posix_spawn_file_actions_destroy(&actions);
}

void captures_destroy(struct captures *all)
{
	struct capture *c, *next;

	if (all == NULL)
		return;
	DL_FOREACH_SAFE(all->captures, c, next)
	{
		c->has_ended = true;
		drain_pipes(c);
		for (size_t i = 0; i < OUTPUT_N_STREAMS; i++)
			hand_pipe_to_cat(&c->streams[i]);
		capture_free(c);
	}
	fd_close(&all->ctl);
	close(all->epoll);
	free(all);
}

int captures_fd(const struct captures *all)
{
	return all->epoll;
}

bool captures_is_mid_line(const struct captures *all)
{
	return all->is_mid_line;
}

enum captures_pause captures_pause(const struct captures *all)
{
	const struct capture *c = all->captures;

	if (all->pause != CAPTURES_NO_PAUSE)
		return all->pause;
	while (c != NULL && c->blocked_ms == 0)
		c = c->next;
	return c != NULL ? CAPTURES_UNRECEIVED : CAPTURES_NO_PAUSE;
}

void captures_limit_waiting(struct captures *all)
{
	all->limits_waiting = true;
}

void captures_run(struct captures *all, bool is_readable)
{
	struct capture *c, *next;

	if (is_readable)
		read_ready_pipes(all);
	uint64_t now_ms = boot_ms();

	for (c = all->captures; c != NULL; c = c->next) {
		c->is_unwatched &= now_ms < c->begun_ms + QUICK_MS;
		if (c->linger_ms != 0 &&
		    (now_ms >= c->linger_ms || !capture_is_open(c)))
			capture_end(c, false);
	}
	now_ms = boot_ms();
	while (now_ms >= all->retry_ms && send_due_output(all, now_ms))
		continue;
	if (now_ms >= all->ask_ms)
		ask_may_start(all, now_ms);
	if (now_ms >= all->used_ms + IDLE_MS)
		fd_close(&all->ctl);
	update_epoll_set(all);
	DL_FOREACH_SAFE(all->captures, c, next)
	if (can_free(c))
		capture_free(c);
}

uint64_t captures_due(const struct captures *all)
{
	uint64_t due_ms = all->ctl >= 0 ? all->used_ms + IDLE_MS : UINT64_MAX;
	uint64_t pipes_ms = UINT64_MAX;

	for (const struct capture *c = all->captures; c != NULL; c = c->next) {
		if (c->send_ms != 0)
			due_ms = least(due_ms, c->send_ms);
		if (c->linger_ms != 0)
			pipes_ms = least(pipes_ms, c->linger_ms);
		if (c->is_unwatched)
			pipes_ms = least(pipes_ms, c->begun_ms + QUICK_MS);
	}
	return least(due_ms > all->retry_ms ? due_ms : all->retry_ms,
		     least(pipes_ms, all->ask_ms));
}

/* ---- One capture ---- */

/* Returns the write end, or -1. */
static int make_pipe(struct stream *s)
{
	int ends[2];

	if (pipe2(ends, O_CLOEXEC) < 0)
		return -1;
	fcntl(ends[0], F_SETFL, O_NONBLOCK);
	s->fd = ends[0];
	return ends[1];
}

struct capture *capture_begin(struct captures *all, uint64_t id,
			      uint32_t attempt, int fds[2])
{
	struct capture *c = xcalloc(1, sizeof(*c));

	c->all = all;
	c->id = id;
	c->begun_ms = boot_ms();
	c->is_unwatched = all->n_quick == QUICK_SERIES;
	c->is_bounded = all->config.queue == NULL;
	c->attempt = attempt;
	for (size_t i = 0; i < OUTPUT_N_STREAMS; i++)
		c->streams[i] = (struct stream){.capture = c, .fd = -1};
	DL_APPEND(all->captures, c);
	fds[0] = all->config.keeps ? make_pipe(&c->streams[OUTPUT_STDOUT]) : -1;
	fds[1] = fds[0] >= 0 || !all->config.keeps
			 ? make_pipe(&c->streams[OUTPUT_STDERR])
			 : -1;
	if (fds[1] >= 0) {
		update_epoll_set(all);
		return c;
	}
	fd_close(&fds[0]);
	capture_free(c);
	return NULL;
}

void capture_resume(struct capture *c, uint32_t attempt)
{
	if (!c->all->config.keeps)
		return;
	if (c->has_sent && c->former == 0 && attempt != c->attempt)
		c->former = c->attempt;
	c->attempt = attempt;
	c->send_ms = boot_ms();
	c->all->failing_ms = c->all->retry_ms = 0;
}

static void store_late_warning(struct capture *c)
{
	struct stream *s = &c->streams[OUTPUT_STDERR];
	size_t n = strlen(c->late_warning);

	if (s->is_mid_line) {
		*reserve_buffer(s, 1) = '\n';
		commit_buffer(s, 1);
	}
	memcpy(reserve_buffer(s, n), c->late_warning, n);
	commit_buffer(s, n);
}

void capture_end(struct capture *c, bool has_succeeded)
{
	struct captures *all = c->all;
	uint64_t now_ms = boot_ms();

	if (c->has_ended)
		return;
	drain_pipes(c);
	bool is_quick = has_short_output(c) && now_ms < c->begun_ms + QUICK_MS;

	all->n_quick = is_quick ? least(all->n_quick + 1, QUICK_SERIES) : 0;
	c->is_unwatched = false;
	c->has_succeeded |= has_succeeded;
	if (has_succeeded && c->all->config.keeps && capture_is_open(c)) {
		c->linger_ms = boot_ms() + CAPTURE_LINGER_MS;
		return;
	}
	if (c->late_warning != NULL && capture_is_open(c))
		store_late_warning(c);
	c->linger_ms = 0;
	c->has_ended = true;
	if (all->config.keeps)
		c->send_ms = now_ms;
}

void capture_cut(struct capture *c)
{
	c->is_incomplete = true;
}

bool capture_is_open(const struct capture *c)
{
	return c->streams[OUTPUT_STDOUT].fd >= 0 ||
	       c->streams[OUTPUT_STDERR].fd >= 0;
}

void capture_set_late_warning(struct capture *c, const char *line)
{
	if (c->late_warning == NULL &&
	    (c->all->is_batch || c->all->config.is_quiet))
		c->late_warning = xstrdup(line);
}

bool capture_is_stored(const struct capture *c)
{
	return c->has_ended && (c->send_ms == 0 || is_daemon_stalled(c->all));
}

const char *capture_tail(const struct capture *c, size_t *len)
{
	*len = c->tail_len;
	return c->tail;
}

void capture_release(struct capture *c)
{
	if (c == NULL)
		return;
	c->has_ended = c->is_released = true;
	c->send_ms = c->linger_ms = c->blocked_ms = 0;
	for (size_t i = 0; i < OUTPUT_N_STREAMS; i++) {
		free(c->streams[i].unsent.base);
		c->streams[i].unsent = (struct buf){0};
		c->streams[i].at = 0;
	}
	if (can_free(c))
		capture_free(c);
}
