/* SPDX-License-Identifier: MIT */
/* Reads and writes the small files of the state. */
#include "fs/daemon/state/state_impl.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include "gossip/base/util.h"

int state_refuse(const struct opening *o, int rc, const char *format, ...)
{
	va_list args;

	assert(rc < 0);
	va_start(args, format);
	vsnprintf(o->errmsg, RING_ERRMSG_SIZE, format, args);
	va_end(args);
	return rc;
}

int state_refuse_with(const struct opening *o, enum state_remedy remedy, int rc,
		      const char *format, ...)
{
	va_list args;

	if (o->remedy != NULL)
		*o->remedy = remedy;
	va_start(args, format);
	vsnprintf(o->errmsg, RING_ERRMSG_SIZE, format, args);
	va_end(args);
	return rc;
}

int state_refuse_file(const struct opening *o, int rc, const char *name)
{
	if (rc == -ENOSPC || rc == -EDQUOT)
		return state_refuse(o, rc,
				    "cannot write '%.300s/%s': %s; make room "
				    "and start again",
				    o->dir, name, strerror(-rc));
	return state_refuse(o, rc, "cannot use '%.300s/%s': %s", o->dir, name,
			    strerror(-rc));
}

/* ---- Reading and replacing files ---- */

static int read_once(int dir_fd, const char *name, char out[FILE_MAX],
		     size_t *len)
{
	int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	int rc = 0;

	if (fd < 0)
		return -errno;
	*len = 0;
	while (*len < FILE_MAX) {
		ssize_t n = read(fd, out + *len, FILE_MAX - *len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			rc = -errno;
		if (n <= 0)
			break;
		*len += (size_t)n;
	}
	close(fd);
	return rc == 0 && *len == FILE_MAX ? -EFBIG : rc;
}

/* Repeat a read that fails, because an unreadable `place` makes the state look moved. */
int state_read_file(int dir_fd, const char *name, char out[FILE_MAX],
		    size_t *len)
{
	int rc = read_once(dir_fd, name, out, len);

	return rc == 0 || rc == -ENOENT ? rc
					: read_once(dir_fd, name, out, len);
}

int state_replace_file(int dir_fd, const char *name, const char *bytes,
		       size_t n)
{
	char new[32];

	snprintf(new, sizeof(new), "%s.new", name);
	int fd = openat(dir_fd, new,
			O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW,
			0600);
	if (fd < 0)
		return -errno;
	int rc = write_all(fd, bytes, n);
	if (rc == 0 && fsync(fd) < 0)
		rc = -errno;
	if (close(fd) < 0 && rc == 0)
		rc = -errno;
	if (rc == 0 && renameat(dir_fd, new, dir_fd, name) < 0)
		rc = -errno;
	if (rc < 0) {
		unlinkat(dir_fd, new, 0);
		return rc;
	}
	return fsync(dir_fd) < 0 ? -errno : 0;
}

/* ---- File formats ----
 *
 *   identity   "format 1\n", or "format 2\n": the cluster was joined
 *              "cluster " 32 hex digits "\n"
 *              "node " 32 hex digits "\n"
 *              "check " 16 hex digits "\n"
 *   boot       "boot " 1 to 20 digits "\n"
 *              "check " 16 hex digits "\n"
 *
 *   place      "files " 16 hex digits "\n"
 *              "machine " 16 hex digits "\n"; zeros: unknown
 *              "check " 16 hex digits "\n"
 *
 * check is XXH3_64bits of all bytes before its line. Digits are lower case. A
 * file that differs in any byte from what would be written is damaged. */

void scan_word(struct scan *s, const char *word)
{
	for (; *word != '\0' && !s->bad; word++)
		if (s->at < s->len && s->bytes[s->at] == *word)
			s->at++;
		else
			s->bad = true;
}

static uint8_t scan_digit(struct scan *s, const char *digits)
{
	const char *found = NULL;

	if (!s->bad && s->at < s->len && s->bytes[s->at] != '\0')
		found = strchr(digits, s->bytes[s->at]);
	s->bad |= found == NULL;
	s->at += !s->bad;
	return found == NULL ? 0 : (uint8_t)(found - digits);
}

uint64_t scan_hex(struct scan *s, int n_digits)
{
	uint64_t v = 0;

	while (n_digits-- > 0)
		v = v << 4 | scan_digit(s, "0123456789abcdef");
	return v;
}

void scan_id(struct scan *s, struct gossip_id *id)
{
	for (size_t i = 0; i < sizeof(id->b); i++)
		id->b[i] = (uint8_t)scan_hex(s, 2);
}

uint64_t scan_number(struct scan *s)
{
	uint64_t v = scan_digit(s, "123456789") + UINT64_C(1);

	while (!s->bad && s->at < s->len && s->bytes[s->at] != '\n') {
		uint64_t digit = scan_digit(s, "0123456789");
		if (__builtin_mul_overflow(v, 10, &v) ||
		    __builtin_add_overflow(v, digit, &v))
			s->bad = true;
	}
	return v;
}

void scan_check(struct scan *s)
{
	size_t covered = s->at;

	scan_word(s, "check ");
	size_t at = s->at;
	if (scan_hex(s, 16) != XXH3_64bits(s->bytes, covered) && !s->bad) {
		s->at = at;
		s->bad = true;
	}
	scan_word(s, "\n");
	if (s->at < s->len)
		s->bad = true;
}

int scan_add_check(char bytes[FILE_MAX], int len)
{
	assert(len > 0 && len < FILE_MAX - 32);
	return len + snprintf(bytes + len, (size_t)(FILE_MAX - len),
			      "check %016" PRIx64 "\n",
			      (uint64_t)XXH3_64bits(bytes, (size_t)len));
}

int state_load(const struct opening *o, const char *name, char out[FILE_MAX],
	       struct scan *s)
{
	*s = (struct scan){.bytes = out};
	int rc = state_read_file(o->fd, name, out, &s->len);
	if (rc == -EFBIG)
		return state_refuse_with(
			o, REMEDY_REPAIR, -EUCLEAN,
			"'%.250s/%s' is damaged at byte %d: it is too "
			"long",
			o->dir, name, FILE_MAX - 1);
	if (rc < 0 && rc != -ENOENT)
		return state_refuse_file(o, rc, name);
	return rc;
}

int state_refuse_damage(const struct opening *o, const char *name,
			const struct scan *s)
{
	return state_refuse_with(o, REMEDY_REPAIR, -EUCLEAN,
				 "'%.250s/%s' is damaged at byte %zu", o->dir,
				 name, s->at);
}

int state_refuse_missing(const struct opening *o, const char *name,
			 const char *because)
{
	return state_refuse_with(o, REMEDY_REPAIR, -EUCLEAN,
				 "'%.250s/%s' is missing, but there is '%s'",
				 o->dir, name, because);
}

const char *state_first_of(int dir_fd, const char *const names[])
{
	struct stat st;

	for (; *names != NULL; names++)
		if (fstatat(dir_fd, *names, &st, AT_SYMLINK_NOFOLLOW) == 0)
			return *names;
	return NULL;
}
