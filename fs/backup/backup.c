/* SPDX-License-Identifier: MIT */
#include "fs/backup/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "fs/backup/format.h"
#include "gossip/base/util.h"
#include "gossip/image.h"
#include "ring/backup/backup.h"

/* Latest valid backup time, in the year 2255. */
#define TAKEN_MAX_US (UINT64_C(1) << 53)

/* ---- Writing ---- */

static void put_meta(void *writer, const void *bytes, size_t len)
{
	backup_write(writer, BACKUP_META, bytes, len);
}

static void put_key(void *writer, const void *bytes, size_t len)
{
	backup_write(writer, BACKUP_KEY, bytes, len);
}

static void put_gossip_row(void *writer, const void *bytes, size_t len)
{
	backup_write(writer, BACKUP_GOSSIP, bytes, len);
}

int backup_dump(struct ring *ring, struct gossip *gossip, int fd)
{
	struct backup_writer w;
	struct buf head = {0};

	buf_u64(&head, wall_us());
	buf_string(&head, VERSION);
	backup_write_begin(&w, fd);
	backup_write(&w, BACKUP_HEAD, head.base, head.len);
	free(head.base);
	gossip_dump(gossip, put_gossip_row, &w);
	int rc = ring_dump(ring, put_meta, put_key, &w);

	if (w.rc == 0)
		w.rc = rc;
	return backup_write_end(&w);
}

/* ---- Reading ---- */

struct backup {
	bool has_head;
	uint64_t hash;
	uint64_t taken_us;
	char version[32]; /* the ringfs version that wrote it, sanitized */
	struct ring_image *ring;
	struct gossip_image *gossip;
};

static int parse_head_item(struct backup *b, const void *bytes, size_t len)
{
	struct bytes_in in = bytes_in_of(bytes, len);

	b->taken_us = bytes_u64(&in);
	struct bytes_in version = bytes_chunk(&in);

	for (size_t i = 0;
	     i + 1 < sizeof(b->version) && bytes_left(&version) > 0; i++) {
		uint8_t c = bytes_u8(&version);

		b->version[i] = (char)(c > ' ' && c <= '~' ? c : '?');
	}
	b->has_head = true;
	return in.bad || b->taken_us > TAKEN_MAX_US ? -EBADMSG : 0;
}

static int on_item(void *data, unsigned type, const void *bytes, size_t len)
{
	struct backup *b = data;

	if (b->has_head == (type == BACKUP_HEAD))
		return -EBADMSG;
	b->hash = XXH3_64bits_withSeed(bytes, len, b->hash);
	switch (type) {
	case BACKUP_HEAD:
		return parse_head_item(b, bytes, len);
	case BACKUP_META:
		return ring_image_load_meta(b->ring, bytes, len);
	case BACKUP_KEY:
		return ring_image_load_record(b->ring, bytes, len);
	case BACKUP_GOSSIP:
		return gossip_image_row(b->gossip, bytes, len);
	default:
		return (type & BACKUP_OPTIONAL) != 0 ? 0 : -EBADMSG;
	}
}

/* Feed the whole file to r. Returns as backup_feed(), an error of read(2), or
 * -ENODATA if the file is truncated. */
static int feed_file(int fd, struct backup_reader *r)
{
	char bytes[64 << 10];
	ssize_t n;
	int rc = 0;

	while (rc == 0 && (n = read(fd, bytes, sizeof(bytes))) != 0) {
		if (n > 0)
			rc = backup_feed(r, bytes, (size_t)n);
		else if (errno != EINTR)
			rc = -errno;
	}
	return rc == 0 && !r->is_complete ? -ENODATA : rc;
}

static int explain_read_error(const struct backup *b,
			      const struct backup_reader *r, const char *path,
			      int rc, char *errmsg)
{
	char *why;

	if (rc == -EMEDIUMTYPE)
		why = xstrdup("it is not a ringfs backup");
	else if (rc == -EPROTONOSUPPORT)
		why = xstrdup("it was written by a newer version of ringfs, or "
			      "is damaged");
	else if (rc == -EBADMSG && r->is_complete)
		why = xstrdup("its contents are inconsistent; the state of the "
			      "node that wrote it may be damaged");
	else if (rc == -EBADMSG)
		why = xasprintf("it was written by ringfs %s, and contains "
				"something that " VERSION
				" does not understand",
				b->version);
	else if (rc == -EUCLEAN)
		why = xasprintf("it is damaged at or after byte %" PRIu64,
				r->offset);
	else if (rc == -ENODATA)
		why = xasprintf("it is incomplete: it ends after %" PRIu64
				" bytes",
				r->offset + r->part.len);
	else
		return gossip_refuse(errmsg, rc == -EISDIR ? -EINVAL : rc,
				     "cannot read the backup '%.300s': %s",
				     path, strerror(-rc));
	gossip_refuse(errmsg, rc, "cannot restore '%.300s': %s", path, why);
	free(why);
	return -EUCLEAN;
}

int backup_read(const char *path, struct backup **out,
		char errmsg[RING_ERRMSG_SIZE])
{
	struct backup *b = xcalloc(1, sizeof(*b));
	struct backup_reader r = {.on_item = on_item, .data = b};
	int fd = strcmp(path, "-") == 0
			 ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
			 : open(path, O_RDONLY | O_CLOEXEC);
	int rc = fd < 0 ? -errno : 0;

	b->ring = ring_image_create();
	b->gossip = gossip_image_create();
	if (fd >= 0) {
		rc = feed_file(fd, &r);
		close(fd);
	}
	if (rc == 0)
		rc = ring_image_end(b->ring);
	if (rc != 0) {
		rc = explain_read_error(b, &r, path, rc, errmsg);
		backup_destroy(b);
		b = NULL;
	}
	backup_reader_finish(&r);
	*out = b;
	return rc;
}

void backup_destroy(struct backup *b)
{
	if (b == NULL)
		return;
	ring_image_destroy(b->ring);
	gossip_image_destroy(b->gossip);
	free(b);
}

void backup_describe(const struct backup *b, struct backup_contents *out)
{
	out->taken_us = b->taken_us;
	out->version = b->version;
	ring_image_count(b->ring, &out->ring);
}

uint64_t backup_hash(const struct backup *b)
{
	return b != NULL ? b->hash | 1 : 0;
}

int backup_check(const struct backup *b, const struct ring_settings *asked,
		 char errmsg[RING_ERRMSG_SIZE])
{
	return ring_image_check(b->ring, asked, errmsg);
}

int backup_restore(struct backup *b, const struct ring_image_target *where,
		   char errmsg[RING_ERRMSG_SIZE])
{
	struct ring_image_target founding = *where;
	int rc = gossip_image_write(b->gossip, where->dir, errmsg);

	founding.taken_us = b->taken_us;
	founding.now_us = wall_us();
	return rc != 0 ? rc : ring_image_bootstrap(b->ring, &founding, errmsg);
}
