/* SPDX-License-Identifier: MIT */
#include "ring/disk/witness.h"

#include <assert.h>
#include <dirent.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <xxhash.h>

#include "gossip/base/util.h"

#define PREFIX		"flushed-"
#define RENAME_MS	1000
#define DIGITS		16
#define TIMELINE_OFFSET 16
#define TIMELINE_BYTES	4080 /* maximum size of the stored timeline */

/* A witness that was found in a directory. */
struct found {
	char name[WITNESS_NAME_SIZE];
	uint64_t server, seq;
};

static void format_name(char name[WITNESS_NAME_SIZE], uint64_t server,
			uint64_t seq)
{
	snprintf(name, WITNESS_NAME_SIZE, PREFIX "%016" PRIx64 "-%016" PRIx64,
		 server, seq);
}

static bool next_witness(DIR *dir, struct found *out)
{
	const size_t server_at = strlen(PREFIX);
	const size_t seq_at = server_at + DIGITS + 1;
	const struct dirent *e;

	while ((e = readdir(dir)) != NULL) {
		if (strlen(e->d_name) != seq_at + DIGITS)
			continue;
		out->server = strtoull(e->d_name + server_at, NULL, 16);
		out->seq = strtoull(e->d_name + seq_at, NULL, 16);
		format_name(out->name, out->server, out->seq);
		if (strcmp(out->name, e->d_name) == 0)
			return true;
	}
	return false;
}

/* Return the batch number in the contents of a witness file, or 0 if the file is
 * unreadable, torn or damaged. */
static uint64_t read_seq(int dir_fd, const char *name)
{
	uint64_t words[2] = {0};
	int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	if (fd < 0)
		return 0;
	ssize_t n = read(fd, words, sizeof(words));

	close(fd);
	if (n != sizeof(words) ||
	    le64toh(words[1]) != XXH3_64bits(words, sizeof(words[0])))
		return 0;
	return le64toh(words[0]);
}

bool witness_contradicts(const char *dir, uint64_t server, uint64_t seq)
{
	DIR *d = opendir(dir);
	bool contradicts = false;
	struct found f;

	if (d == NULL)
		return false;
	while (!contradicts && next_witness(d, &f))
		contradicts = f.server != server || f.seq > seq ||
			      read_seq(dirfd(d), f.name) > seq;
	closedir(d);
	return contradicts;
}

/* Rename every existing witness of this log to w->name, which leaves one file. Renaming
 * needs no disk space, and ensures that a witness exists at all times. */
static void rename_existing(const struct witness *w, const char *dir)
{
	DIR *d = opendir(dir);
	struct found f;

	if (d == NULL)
		return;
	while (next_witness(d, &f))
		if (f.server == w->server)
			renameat(w->dir_fd, f.name, w->dir_fd, w->name);
	closedir(d);
}

void witness_open(struct witness *w, const char *dir, uint64_t server,
		  uint64_t seq)
{
	*w = WITNESS_NONE;
	w->server = server;
	w->named_ms = boot_ms();
	format_name(w->name, server, seq);
	w->dir_fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (w->dir_fd < 0)
		return;
	rename_existing(w, dir);
	w->fd = openat(w->dir_fd, w->name,
		       O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	witness_note(w, seq);
	fsync(w->dir_fd);
}

/* Put the batch number seq into the file's name. Returns whether the name has changed. */
static bool rename_with_seq(struct witness *w, uint64_t seq)
{
	char name[WITNESS_NAME_SIZE];

	format_name(name, w->server, seq);
	w->named_ms = boot_ms();
	if (w->fd < 0 || strcmp(name, w->name) == 0 ||
	    renameat(w->dir_fd, w->name, w->dir_fd, name) != 0)
		return false;
	memcpy(w->name, name, sizeof(name));
	return true;
}

void witness_note(struct witness *w, uint64_t seq)
{
	uint64_t words[2] = {htole64(seq)};

	if (w->fd < 0)
		return;
	words[1] = htole64(XXH3_64bits(words, sizeof(words[0])));
	/* If this fails, the witness is behind the log, which is allowed. */
	(void)!pwrite(w->fd, words, sizeof(words), 0);
	if (boot_ms() - w->named_ms >= RENAME_MS)
		rename_with_seq(w, seq);
}

void witness_read_timeline(const struct witness *w, struct timeline *out)
{
	uint8_t bytes[TIMELINE_BYTES];
	ssize_t n = pread(w->fd, bytes, sizeof(bytes), TIMELINE_OFFSET);
	struct bytes_in file = bytes_in_of(bytes, n > 0 ? (size_t)n : 0);
	struct bytes_in in = bytes_chunk(&file);
	const uint64_t sum = bytes_u64(&file);

	in.bad = file.bad || sum != XXH3_64bits(in.at, bytes_left(&in));
	if (!in.bad)
		timeline_get(&in, out);
	if (in.bad)
		*out = (struct timeline){0};
}

void witness_find_timeline(const char *dir, struct timeline *out)
{
	struct witness w = WITNESS_NONE;
	struct found newest = {0};
	struct found f;
	DIR *d = opendir(dir);

	*out = (struct timeline){0};
	if (d == NULL)
		return;
	while (next_witness(d, &f))
		if (f.seq >= newest.seq)
			newest = f;
	w.fd = openat(dirfd(d), newest.name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	closedir(d);
	if (w.fd < 0)
		return;
	witness_read_timeline(&w, out);
	close(w.fd);
}

void witness_note_timeline(const struct witness *w, const struct timeline *h)
{
	struct buf bytes = {0};
	struct buf file = {0};

	timeline_put(&bytes, h);
	buf_chunk(&file, bytes.base, bytes.len);
	buf_u64(&file, XXH3_64bits(bytes.base, bytes.len));
	assert(file.len <= TIMELINE_BYTES);
	/* Ignore errors. The file then has an older timeline or none, and neither can
	 * cause a false report of a fork. */
	(void)!pwrite(w->fd, file.base, file.len, TIMELINE_OFFSET);
	free(bytes.base);
	free(file.base);
}

void witness_close(struct witness *w, uint64_t seq)
{
	if (w->fd >= 0) {
		rename_with_seq(w, seq);
		fdatasync(w->fd);
		fsync(w->dir_fd);
	}
	witness_leave(w);
	*w = WITNESS_NONE;
}

void witness_leave(const struct witness *w)
{
	if (w->fd >= 0)
		close(w->fd);
	if (w->dir_fd >= 0)
		close(w->dir_fd);
}

int witness_remove(const char *dir)
{
	DIR *d = opendir(dir);
	bool has_removed = false;
	struct found f;
	int rc = 0;

	if (d == NULL)
		return -errno;
	while (rc == 0 && next_witness(d, &f)) {
		rc = unlinkat(dirfd(d), f.name, 0) == 0 ? 0 : -errno;
		has_removed = true;
	}
	if (rc == 0 && has_removed && fsync(dirfd(d)) != 0)
		rc = -errno;
	closedir(d);
	return rc;
}
