/* SPDX-License-Identifier: MIT */
#include "fs/vfs/journal.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "gossip/base/hash.h"
#include "gossip/base/util.h"

/* A journal is due for rewriting when it exceeds twice its initial size plus this
 * many bytes. */
#define SLACK_BYTES ((size_t)64 << 10)
/* A corked journal is written when it has collected this much. */
#define CORK_BYTES ((size_t)64 << 10)

void journal_init(struct journal *j, const struct buf *head)
{
	*j = (struct journal){.fd = -1};
	buf_chunk(&j->bytes, head->base, head->len);
	journal_add(j, JOURNAL_DEADLINE, 0, NULL, 0);
	j->map_len = j->bytes.len;
}

static int write_buffered(struct journal *j)
{
	int rc = write_all(j->fd, (const char *)j->bytes.base, j->bytes.len);

	j->len += j->bytes.len;
	j->bytes.len = 0;
	return rc;
}

int journal_create_file(struct journal *j)
{
	j->fd = memfd_create("ringfs-journal", MFD_CLOEXEC);
	if (j->fd < 0 || fcntl(j->fd, F_SETFL, O_APPEND) < 0)
		return -errno;
	int rc = write_buffered(j);

	free(j->bytes.base); /* it may be large */
	j->bytes = (struct buf){0};
	j->limit = 2 * j->len + SLACK_BYTES;
	if (rc != 0)
		return rc;
	void *map = mmap(NULL, j->map_len, PROT_READ | PROT_WRITE, MAP_SHARED,
			 j->fd, 0);

	if (map == MAP_FAILED)
		return -errno;
	j->map = map;
	return 0;
}

void journal_finish(struct journal *j)
{
	if (j->map != NULL)
		munmap(j->map, j->map_len);
	if (j->fd >= 0)
		close(j->fd);
	free(j->bytes.base);
	*j = (struct journal){.fd = -1};
}

void journal_add(struct journal *j, enum journal_kind kind, uint64_t id,
		 const char *name, uint64_t value)
{
	if (j == NULL)
		return;
	size_t len = name != NULL ? strlen(name) : 0;

	assert(len <= UINT8_MAX);
	buf_u8(&j->bytes, (uint8_t)kind);
	buf_u64(&j->bytes, id);
	buf_u8(&j->bytes, (uint8_t)len);
	buf_put(&j->bytes, name, len);
	buf_u64(&j->bytes, value);
	if (j->fd >= 0 && (!j->is_corked || j->bytes.len >= CORK_BYTES))
		write_buffered(j);
}

/* The copy is a single store, so a kill cannot leave a part of it. */
void journal_set_deadline(struct journal *j, uint64_t value)
{
	value = htole64(value);
	if (j->map != NULL)
		memcpy(j->map + j->map_len - sizeof(value), &value,
		       sizeof(value));
}

void journal_cork(struct journal *j)
{
	if (j != NULL)
		j->is_corked = true;
}

void journal_uncork(struct journal *j)
{
	if (j == NULL)
		return;
	j->is_corked = false;
	if (j->fd >= 0 && j->bytes.len > 0)
		write_buffered(j);
}

bool journal_needs_compaction(const struct journal *j)
{
	return j->len > j->limit;
}

/* ---- Reading ---- */

void journal_read(int fd, struct buf *bytes, struct bytes_in *head,
		  struct bytes_in *records)
{
	buf_read_file(bytes, fd);
	*records = bytes_in_of(bytes->base, bytes->len);
	*head = bytes_chunk(records);
}

/* The latest value for an id and name. The hash key points into the journal's
 * bytes. */
struct latest_record {
	uint64_t value;
	UT_hash_handle hh;
};

static void set_latest(struct latest_record **all, const uint8_t *key,
		       size_t len, uint64_t value)
{
	struct latest_record *c = NULL;

	HASH_FIND(hh, *all, key, len, c);
	if (c == NULL) {
		c = xmalloc(sizeof(*c));
		HASH_ADD_KEYPTR(hh, *all, key, len, c);
	}
	c->value = value;
}

static void replay_record(const struct latest_record *c, enum journal_kind kind,
			  journal_cb cb, void *data)
{
	struct bytes_in key = bytes_in_of(c->hh.key, c->hh.keylen);
	char name[UINT8_MAX + 1] = "";
	const struct journal_record r = {kind, bytes_u64(&key), name, c->value};

	bytes_copy(&key, name, bytes_u8(&key));
	cb(data, &r);
}

void journal_replay(struct bytes_in records, enum journal_kind kind,
		    journal_cb cb, void *data)
{
	struct latest_record *all = NULL;

	while (bytes_left(&records) > 0 && !records.bad) {
		bool is_wanted = bytes_u8(&records) == kind;
		const uint8_t *key = bytes_take(&records, sizeof(uint64_t));
		size_t len = bytes_u8(&records);

		bytes_take(&records, len);
		uint64_t value = bytes_u64(&records);

		if (is_wanted && !records.bad)
			set_latest(&all, key, sizeof(uint64_t) + 1 + len,
				   value);
	}
	for (const struct latest_record *c = all; c != NULL; c = c->hh.next)
		if (c->value != 0)
			replay_record(c, kind, cb, data);
	HASH_FREE_ALL(all);
}

static void store_value(void *out, const struct journal_record *r)
{
	*(uint64_t *)out = r->value;
}

uint64_t journal_deadline(struct bytes_in records)
{
	uint64_t value = 0;

	journal_replay(records, JOURNAL_DEADLINE, store_value, &value);
	return value;
}
