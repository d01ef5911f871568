/* SPDX-License-Identifier: MIT */
#include "fs/daemon/mount/mount.h"

#include <errno.h>
#include <fcntl.h>
#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>
#include <uv.h>

#include "fs/log/log.h"
#include "fs/daemon/mount/mountpoint.h"
#include "gossip/base/buf.h"
#include "gossip/base/hash.h"
#include "gossip/base/util.h"

/* Limits per turn of the loop, so that the cluster is not starved: number of
 * requests, and their size in bytes. The herald always has its next request
 * ready, and a claim beside it took twice as long with 16 per turn (measured).
 * So there are fewer while a caller waits for the cluster, here or elsewhere. */
#define REQUESTS_PER_TURN 16
#define REQUESTS_BESIDE	  4
#define BYTES_PER_TURN	  (256 << 10)

/* For so many turns after mount_yield(), which is about 3 ms beside the herald,
 * others are expected to need the loop again. */
#define YIELD_TURNS 64

/* Replies up to this size are sent in one piece. The kernel has to pin the
 * memory of each piece, which takes longer than copying these. */
#define SHORT_REPLY 256

/* A request that was received and has no reply yet. */
struct asked {
	uint64_t unique;
	UT_hash_handle hh;
	size_t len;
	char bytes[]; /* the message of the kernel */
};

struct mount {
	struct mount_config config;
	char *dir;
	struct fuse_session *session;
	struct fuse_buf buf; /* managed by libfuse; reused for each request */
	uv_poll_t poll;
	unsigned n_yields; /* turns that are left since mount_yield() */
	bool ready, ended;
	bool is_silent;		     /* replies are not sent */
	bool is_resumed;	     /* libfuse cannot unmount it */
	uint64_t answered;	     /* the request that was replied to last */
	struct asked *asked;	     /* oldest first */
	struct buf init, init_reply; /* the INIT message */
	void (*close_cb)(void *data);
	void *close_data;
};

/* The mount of this process. libfuse passes the tree to the two functions
 * below, and not the mount. */
static struct mount *the_mount;

static ssize_t read_device(int fd, void *buf, size_t size, void *userdata)
{
	(void)userdata;
	return read(fd, buf, size);
}

static ssize_t send_reply(int fd, const struct iovec *iov, int n, size_t len)
{
	char whole[SHORT_REPLY], *end = whole;

	if (len > sizeof(whole))
		return writev(fd, iov, n);
	for (int i = 0; i < n; i++)
		end = mempcpy(end, iov[i].iov_base, iov[i].iov_len);
	return write(fd, whole, len);
}

static ssize_t write_device(int fd, struct iovec *iov, int n, void *userdata)
{
	struct mount *m = the_mount;
	const struct fuse_out_header *out = iov[0].iov_base;
	struct asked *a;

	(void)userdata;
	HASH_FIND(hh, m->asked, &out->unique, sizeof(out->unique), a);
	if (a != NULL && !m->is_silent) {
		HASH_DEL(m->asked, a);
		free(a);
	}
	if (out->unique != 0) /* 0 marks a notification */
		m->answered = out->unique;
	for (int i = 0; i < n && !m->ready; i++)
		buf_put(&m->init_reply, iov[i].iov_base, iov[i].iov_len);
	return m->is_silent ? (ssize_t)out->len
			    : send_reply(fd, iov, n, out->len);
}

static const struct fuse_custom_io device_io = {
	.read = read_device,
	.writev = write_device,
};

static bool has_answer(uint32_t opcode)
{
	return opcode != FUSE_FORGET && opcode != FUSE_BATCH_FORGET &&
	       opcode != FUSE_INTERRUPT;
}

/* Let the tree handle a request, and keep a copy until it is replied to. */
static void process(struct mount *m, const struct fuse_buf *buf)
{
	const struct fuse_in_header *in = buf->mem;
	struct asked *a;

	m->answered = 0;
	if (!m->ready)
		buf_put(&m->init, buf->mem, buf->size);
	m->config.on_request(m->config.data);
	fuse_session_process_buf(m->session, buf);
	if (m->answered == in->unique || !has_answer(in->opcode))
		return;
	a = xmalloc(sizeof(*a) + buf->size);
	a->unique = in->unique;
	a->len = buf->size;
	memcpy(a->bytes, buf->mem, buf->size);
	HASH_ADD(hh, m->asked, unique, sizeof(a->unique), a);
}

static void end_mount(struct mount *m)
{
	if (m->ended)
		return;
	m->ended = true;
	uv_poll_stop(&m->poll);
	m->config.on_end(m->config.data);
}

void mount_yield(struct mount *m)
{
	m->n_yields = YIELD_TURNS;
}

/* Return whether this turn may handle another request. */
static bool has_time(const struct mount *m, int n_requests, int n_bytes)
{
	bool is_alone = m->asked == NULL && m->n_yields == 0;

	return n_requests < (is_alone ? REQUESTS_PER_TURN : REQUESTS_BESIDE) &&
	       n_bytes < BYTES_PER_TURN;
}

/* Receive requests. A status < 0 means that the kernel has closed the device,
 * which is then reported as an error. Otherwise the descriptor may not really
 * be readable. */
static void on_readable(uv_poll_t *handle, int status, int events)
{
	struct mount *m = handle->data;

	(void)events;
	if (status < 0) {
		end_mount(m);
		return;
	}
	if (m->n_yields > 0)
		m->n_yields--;
	for (int i = 0, n_bytes = 0; has_time(m, i, n_bytes); i++) {
		int n = fuse_session_receive_buf(m->session, &m->buf);

		if (n == -EINTR)
			continue;
		if (n == -EAGAIN)
			return;
		if (n <= 0) {
			end_mount(m);
			return;
		}
		n_bytes += n;
		process(m, &m->buf);
		if (fuse_session_exited(m->session)) {
			end_mount(m);
			return;
		}
		if (!m->ready) { /* the first request is INIT */
			m->ready = true;
			m->config.on_ready(m->config.data);
		}
		if (uv_is_closing((uv_handle_t *)handle))
			return;
	}
}

/* libfuse's last error message, for the case that mounting fails. */
static char complaint[RING_ERRMSG_SIZE];

/* Thread: any that calls libfuse, so the loop. */
static void on_fuse_log(enum fuse_log_level level, const char *format,
			va_list args)
{
	char line[RING_ERRMSG_SIZE];

	vsnprintf(line, sizeof(line), format, args);
	line[strcspn(line, "\n")] = '\0';
	if (level <= FUSE_LOG_ERR)
		memcpy(complaint, line, sizeof(complaint));
	log_line(level < FUSE_LOG_ERR ? FUSE_LOG_ERR : (int)level, line);
}

/* Return the mount options as one string. free() releases it. */
static char *session_options(const struct mount_config *config)
{
	const char *source = config->source != NULL ? config->source : "ringfs";
	char *safe = xmalloc(2 * strlen(source) + 1), *end = safe;

	for (; *source != '\0'; source++) { /* libfuse removes these again */
		if (*source == ',' || *source == '\\')
			*end++ = '\\';
		*end++ = *source;
	}
	*end = '\0';
	char *options =
		xasprintf("fsname=%s,subtype=ringfs,nosuid,nodev,noexec%s",
			  safe, config->allow_other ? ",allow_other" : "");
	free(safe);
	return options;
}

static struct fuse_session *session_make(const struct mount_config *config)
{
	struct fuse_args args = FUSE_ARGS_INIT(0, NULL);
	struct fuse_session *session = NULL;
	char *options = session_options(config);

	if (fuse_opt_add_arg(&args, "ringfs") == 0 &&
	    fuse_opt_add_arg(&args, "-o") == 0 &&
	    fuse_opt_add_arg(&args, options) == 0)
		session = fuse_session_new(&args, config->ops,
					   sizeof(*config->ops),
					   config->userdata);
	fuse_opt_free_args(&args);
	free(options);
	return session;
}

static struct mount *mount_create(const struct mount_config *config)
{
	struct mount *m = the_mount = xcalloc(1, sizeof(*m));

	fuse_set_log_func(on_fuse_log);
	complaint[0] = '\0';
	m->config = *config;
	m->dir = xstrdup(config->dir);
	m->session = session_make(config);
	return m;
}

int mount_start(const struct mount_config *config, struct mount **out,
		char errmsg[RING_ERRMSG_SIZE])
{
	struct mount *m = mount_create(config);
	int rc = -EIO;

	if (m->session == NULL)
		goto err_mount;
	errno = 0;
	if (fuse_session_mount(m->session, m->dir) != 0) {
		if (errno == EPERM || errno == EACCES)
			rc = -EACCES;
		goto err_session;
	}
	rc = fuse_session_custom_io(m->session, &device_io,
				    fuse_session_fd(m->session));
	if (rc == 0)
		rc = uv_poll_init(config->loop, &m->poll,
				  fuse_session_fd(m->session));
	if (rc != 0)
		goto err_mounted;
	m->poll.data = m;
	uv_poll_start(&m->poll, UV_READABLE, on_readable);
	*out = m;
	return 0;

err_mounted: /* untested: only if there are no descriptors left */
	fuse_session_unmount(m->session);
err_session:
	fuse_session_destroy(m->session);
err_mount:
	snprintf(errmsg, RING_ERRMSG_SIZE, "cannot mount on %.200s: %.280s",
		 config->dir, complaint[0] != '\0' ? complaint : strerror(-rc));
	free(m->dir);
	free(m);
	return rc;
}

static void mount_destroy(struct mount *m)
{
	struct asked *a, *next;

	fuse_session_destroy(m->session);
	HASH_ITER (hh, m->asked, a, next) {
		HASH_DEL(m->asked, a);
		free(a);
	}
	free(m->init.base);
	free(m->init_reply.base);
	free(m->buf.mem);
	free(m->dir);
	free(m);
}

static void on_poll_closed(uv_handle_t *handle)
{
	struct mount *m = handle->data;
	void (*cb)(void *data) = m->close_cb;
	void *data = m->close_data;
	char *dir = m->is_resumed ? xstrdup(m->dir) : NULL;

	mount_destroy(m); /* closes the device */
	if (dir != NULL)
		mountpoint_detach(dir);
	free(dir);
	cb(data);
}

static void close_poll(struct mount *m, void (*cb)(void *data), void *data)
{
	m->ended = true;
	m->close_cb = cb;
	m->close_data = data;
	uv_poll_stop(&m->poll);
	uv_close((uv_handle_t *)&m->poll, on_poll_closed);
}

/* Return whether somebody has unmounted it. Then another mount may be there by
 * now. */
static bool is_gone(const struct mount *m)
{
	struct pollfd device = {.fd = fuse_session_fd(m->session)};

	return poll(&device, 1, 0) == 1 && device.revents & POLLERR;
}

void mount_close(struct mount *m, void (*cb)(void *data), void *data)
{
	m->is_resumed = m->is_resumed && !is_gone(m);
	close_poll(m, cb, data);
	/* This closes the device, then detaches the mount, lazily. It must come
	 * after uv_close(), because libuv must have forgotten the descriptor
	 * before it is closed. */
	fuse_session_unmount(m->session);
}

/* ---- Takeover by another process ---- */

void mount_pause(struct mount *m, bool on)
{
	if (on)
		uv_poll_stop(&m->poll);
	else if (!m->ended)
		uv_poll_start(&m->poll, UV_READABLE, on_readable);
}

void mount_save(const struct mount *m, struct buf *out)
{
	buf_chunk(out, m->init.base, m->init.len);
	buf_chunk(out, m->init_reply.base, m->init_reply.len);
	buf_u32(out, HASH_COUNT(m->asked));
	for (const struct asked *a = m->asked; a != NULL; a = a->hh.next)
		buf_chunk(out, a->bytes, a->len);
}

int mount_device(const struct mount *m)
{
	return fcntl(fuse_session_fd(m->session), F_DUPFD_CLOEXEC, 0);
}

void mount_leave(struct mount *m, void (*cb)(void *data), void *data)
{
	m->is_silent = true;
	m->is_resumed = false;
	close_poll(m, cb, data);
}

/* Start the libfuse session with the INIT message that the process before
 * received. The kernel has the reply of that process. So the reply of this
 * program must be the same, and is not sent. */
static int begin_again(struct mount *m, struct bytes_in *in)
{
	struct bytes_in init = bytes_chunk(in), reply = bytes_chunk(in);
	size_t n = bytes_left(&reply);
	struct fuse_buf first = {.size = bytes_left(&init)};

	if (first.size < sizeof(struct fuse_in_header))
		return -EBADMSG;
	first.mem = memcpy(xmalloc(first.size), init.at, first.size);
	m->is_silent = true;
	buf_put(&m->init, first.mem, first.size);
	fuse_session_process_buf(m->session, &first);
	m->is_silent = false;
	m->ready = true;
	free(first.mem);
	return m->init_reply.len == n &&
			       memcmp(m->init_reply.base, reply.at, n) == 0
		       ? 0
		       : -EPROTO;
}

int mount_check(const struct mount_config *config, struct bytes_in *in)
{
	struct mount *m = mount_create(config);
	int fd = open("/dev/null", O_RDWR | O_CLOEXEC);
	int rc = m->session == NULL ? -EIO : 0;

	if (rc == 0)
		rc = fuse_session_custom_io(m->session, &device_io, fd);
	if (rc == 0)
		rc = begin_again(m, in);
	if (m->session != NULL)
		mount_destroy(m);
	return rc;
}

int mount_resume(const struct mount_config *config, int fd, struct bytes_in *in,
		 struct mount **out, char errmsg[RING_ERRMSG_SIZE])
{
	struct mount *m = mount_create(config);
	int rc = m->session == NULL ? -EIO : 0;

	if (rc == 0)
		rc = fuse_session_custom_io(m->session, &device_io, fd);
	if (rc == 0)
		rc = begin_again(m, in);
	if (rc == 0)
		rc = uv_poll_init(config->loop, &m->poll, fd);
	if (rc != 0) {
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "the new program cannot take over the mount: %s",
			 rc == -EPROTO ? "it needs different FUSE settings"
				       : strerror(-rc));
		return rc;
	}
	m->is_resumed = true;
	m->poll.data = m;
	for (uint32_t n = bytes_u32(in); n > 0 && !in->bad; n--) {
		struct bytes_in chunk = bytes_chunk(in);
		size_t len = bytes_left(&chunk);
		struct asked *a = xmalloc(sizeof(*a) + len);

		a->len = len;
		bytes_copy(&chunk, a->bytes, len);
		a->unique = ((const struct fuse_in_header *)(void *)a->bytes)
				    ->unique;
		HASH_ADD(hh, m->asked, unique, sizeof(a->unique), a);
	}
	*out = m;
	return in->bad ? -EBADMSG : 0;
}

void mount_go_on(struct mount *m)
{
	struct asked *all = m->asked, *a, *next;

	m->asked = NULL;
	HASH_ITER (hh, all, a, next) {
		const struct fuse_buf buf = {.mem = a->bytes, .size = a->len};

		HASH_DEL(all, a);
		process(m, &buf);
		free(a);
	}
	mount_pause(m, false);
}
