/* SPDX-License-Identifier: MIT */
#include "fs/cli/wait/spill.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/text/quote.h"
#include "gossip/base/util.h"

/* An append of at least this size may bypass the memory buffer, and go straight
 * to the file. */
#define DIRECT_BYTES (128 << 10)
/* Leave room for one more append, which would otherwise double the buffer. */
#define TAIL_BYTES ((1 << 20) - DIRECT_BYTES)

static const char *temporary_dir(void)
{
	const char *dir = getenv("TMPDIR");

	return dir != NULL && dir[0] != '\0' ? dir : "/tmp";
}

static char *advice;

void spill_set_advice(const char *text)
{
	free(advice);
	advice = xstrdup(text);
}

[[noreturn]] static void exit_on_error(const struct spill *s, int err)
{
	quote_say(s->verb,
		  "a temporary file in '%s': %s; set TMPDIR to use another "
		  "directory",
		  temporary_dir(), strerror(err));
	if (advice != NULL)
		quote_say(s->verb, "%s", advice);
	exit(EX_OSERR);
}

/* Create the unlinked temporary file. Returns 0 or a negative errno. */
static int create_temporary_file(struct spill *s)
{
	char *path = xasprintf("%s/ringfs.XXXXXX", temporary_dir());

	s->fd = mkostemp(path, O_CLOEXEC);
	int rc = s->fd < 0 ? -errno : 0;

	if (rc == 0)
		unlink(path);
	free(path);
	return rc;
}

/* Truncate the file to its size before a failed write. Returns whether that worked. */
static bool undo_partial_write(const struct spill *s)
{
	off_t end = (off_t)s->n_written;

	return s->fd < 0 || (ftruncate(s->fd, end) == 0 &&
			     lseek(s->fd, end, SEEK_SET) == end);
}

static void flush_tail(struct spill *s)
{
	int rc = s->fd < 0 ? create_temporary_file(s) : 0;

	if (rc == 0)
		rc = write_all(s->fd, s->tail.base, s->tail.len);
	if (rc == 0) {
		s->n_written += s->tail.len;
		s->tail.len = 0;
	} else if (s->tail.len < s->fallback_bytes && undo_partial_write(s)) {
		s->tail_bytes = s->fallback_bytes;
	} else {
		exit_on_error(s, -rc);
	}
}

static void write_directly(struct spill *s, const void *bytes, size_t n)
{
	flush_tail(s);
	int rc = write_all(s->fd, bytes, n);

	if (rc < 0)
		exit_on_error(s, -rc);
	s->n_written += n;
}

/* Close each attached file whose range starts within the n bytes at position at. */
static void close_attached(struct spill *s, uint64_t at, uint64_t n)
{
	for (size_t i = s->n_attached; i-- > 0;) {
		struct spill_attached *a = &s->attached[i];

		if (a->at >= at && a->at - at < n) {
			close(a->fd);
			*a = s->attached[--s->n_attached];
		}
	}
}

/* Return whether n more bytes of fd may be attached. Its disk must have twice
 * the size of all attached ranges free, plus SPILL_SPARE_BYTES. */
static bool may_attach(const struct spill *s, int fd, uint64_t n)
{
	struct statvfs disk;

	for (size_t i = 0; i < s->n_attached; i++)
		n += s->attached[i].len;
	return s->n_attached < SPILL_ATTACHED_MAX && fstatvfs(fd, &disk) == 0 &&
	       (uint64_t)disk.f_bavail * disk.f_frsize >=
		       SPILL_SPARE_BYTES + 2 * n;
}

static size_t read_attached(const struct spill *s,
			    const struct spill_attached *a, uint64_t skip,
			    void *out, size_t n)
{
	ssize_t got = pread(a->fd, out, least(n, a->len - skip),
			    (off_t)(a->offset + skip));

	if (got > 0)
		return (size_t)got;
	quote_say(s->verb,
		  "cannot read a result from the node's state directory: %s",
		  strerror(got < 0 ? errno : EIO));
	exit(EX_OSERR);
}

/* Read up to n bytes from whichever file has them, and return their number. */
static size_t read_some(const struct spill *s, uint64_t at, void *out, size_t n)
{
	for (size_t i = 0; i < s->n_attached; i++) {
		const struct spill_attached *a = &s->attached[i];

		if (at < a->at)
			n = least(n, a->at - at);
		else if (at - a->at < a->len)
			return read_attached(s, a, at - a->at, out, n);
	}
	ssize_t got = pread(s->fd, out, n, (off_t)at);

	if (got <= 0)
		exit_on_error(s, got < 0 ? errno : EIO);
	return (size_t)got;
}

void spill_init(struct spill *s, const char *verb)
{
	*s = (struct spill){.verb = verb, .fd = -1, .tail_bytes = TAIL_BYTES};
}

void spill_finish(struct spill *s)
{
	if (s->fd >= 0)
		close(s->fd);
	close_attached(s, 0, UINT64_MAX);
	text_finish(&s->tail);
	spill_init(s, s->verb);
}

uint64_t spill_add(struct spill *s, const void *bytes, size_t n)
{
	uint64_t at = spill_size(s);

	if (s->tail.len >= s->tail_bytes)
		flush_tail(s);
	if (n >= DIRECT_BYTES && s->fd >= 0 && s->fallback_bytes == 0)
		write_directly(s, bytes, n);
	else
		text_add(&s->tail, bytes, n);
	return at;
}

bool spill_attach(struct spill *s, int fd, uint64_t offset, uint64_t n)
{
	assert(s->fallback_bytes == 0);
	if (!may_attach(s, fd, n)) {
		close(fd);
		return false;
	}
	flush_tail(s);
	if (lseek(s->fd, (off_t)n, SEEK_CUR) < 0)
		exit_on_error(s, errno);
	s->attached[s->n_attached++] =
		(struct spill_attached){fd, s->n_written, n, offset};
	s->n_written += n;
	return true;
}

void spill_read(const struct spill *s, uint64_t at, void *out, size_t n)
{
	char *to = out;

	assert(at + n <= spill_size(s));
	while (n > 0 && at < s->n_written) {
		size_t got = read_some(s, at, to, least(n, s->n_written - at));

		to += got;
		at += got;
		n -= got;
	}
	if (n > 0)
		memcpy(to, s->tail.base + (at - s->n_written), n);
}

void spill_discard(struct spill *s, uint64_t at, uint64_t n)
{
	close_attached(s, at, n);
	/* Ignore errors: if the filesystem cannot punch holes, the space just stays in
	 * use. */
	if (n >= BUFSIZ && at < s->n_written)
		(void)fallocate(s->fd,
				FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
				(off_t)at, (off_t)least(n, s->n_written - at));
}

uint64_t spill_free_bytes(void)
{
	struct statvfs disk;

	if (statvfs(temporary_dir(), &disk) != 0)
		return UINT64_MAX;
	return (uint64_t)disk.f_bavail * disk.f_frsize;
}
