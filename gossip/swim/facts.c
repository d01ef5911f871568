/* SPDX-License-Identifier: MIT */
#include "gossip/swim/facts.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "gossip/base/bytes.h"
#include "gossip/base/name.h"

/* Attributes follow each other. Each is
 *
 *	type 1, length 1, value
 *
 * and this version knows
 *
 *	1  address   ip 16, port 2
 *	2  name      1 to 255 bytes: a valid file name, no control characters
 *	3  versions  oldest 1, newest 1: of the packets it understands
 *	4  meta      0 to 128 bytes for the layer above
 *
 * Types 1 to 3 are mandatory. Others are kept and passed on unchanged. */
enum {
	ATTR_ADDRESS = 1,
	ATTR_NAME = 2,
	ATTR_VERSIONS = 3,
	ATTR_META = 4
};

/* A name becomes a file's name, so it must not contain anything that could
 * surprise the user of a shell. */
static bool is_member_name(const uint8_t *name, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if (name[i] < 0x20 || name[i] == 0x7f)
			return false;
	return name_is_good(name, len);
}

static bool parse_one(struct facts *f, unsigned type, struct bytes_in value,
		      const uint8_t *base)
{
	size_t len = bytes_left(&value);

	switch (type) {
	case ATTR_ADDRESS:
		bytes_copy(&value, f->addr.ip, sizeof(f->addr.ip));
		f->addr.port = bytes_u16(&value);
		return f->addr.port != 0 && !value.bad;
	case ATTR_NAME:
		f->name_at = (uint16_t)(value.at - base);
		f->name_len = (uint8_t)len;
		return is_member_name(value.at, len);
	case ATTR_VERSIONS:
		f->oldest = bytes_u8(&value);
		f->newest = bytes_u8(&value);
		return f->oldest > 0 && f->oldest <= f->newest && !value.bad;
	case ATTR_META:
		return len <= FACTS_META_MAX;
	default:
		return true;
	}
}

static int parse_attrs(struct facts *f, const uint8_t *attrs, size_t len)
{
	struct bytes_in in = bytes_in_of(attrs, len);

	if (len > FACTS_BYTES_MAX)
		return -EINVAL;
	while (bytes_left(&in) > 0) {
		unsigned type = bytes_u8(&in);
		size_t n = bytes_u8(&in);
		struct bytes_in value = bytes_part(&in, n);

		if (in.bad || !parse_one(f, type, value, attrs))
			return -EINVAL;
	}
	return f->addr.port && f->name_len && f->newest ? 0 : -EINVAL;
}

int facts_check(const uint8_t *attrs, size_t len)
{
	struct facts f = {0};

	return parse_attrs(&f, attrs, len);
}

static void put_attr(struct bytes_out *out, unsigned type, const void *value,
		     size_t len)
{
	bytes_put_u8(out, (uint8_t)type);
	bytes_put_u8(out, (uint8_t)len);
	bytes_put(out, value, len);
}

int facts_encode(const struct facts_said *said, uint8_t *attrs, size_t cap)
{
	struct bytes_out out = bytes_out_of(attrs, cap);
	uint8_t port[2] = {said->addr.port & 0xff, said->addr.port >> 8};
	uint8_t versions[2] = {said->oldest, said->newest};

	if (said->name_len > FACTS_NAME_MAX || said->meta_len > FACTS_META_MAX)
		return -EINVAL;
	bytes_put_u8(&out, ATTR_ADDRESS);
	bytes_put_u8(&out, sizeof(said->addr.ip) + sizeof(port));
	bytes_put(&out, said->addr.ip, sizeof(said->addr.ip));
	bytes_put(&out, port, sizeof(port));
	put_attr(&out, ATTR_NAME, said->name, said->name_len);
	put_attr(&out, ATTR_VERSIONS, versions, sizeof(versions));
	if (said->meta_len > 0)
		put_attr(&out, ATTR_META, said->meta, said->meta_len);
	if (out.full || facts_check(attrs, out.len) != 0)
		return -EINVAL;
	return (int)out.len;
}

/* ---- The pool ---- */

static uint64_t hash_facts(const struct gossip_id *id, uint64_t version)
{
	return XXH3_64bits_withSeed(id, sizeof(*id), version);
}

static bool has_attrs(const struct facts *f, const struct gossip_id *id,
		      uint64_t version, const uint8_t *attrs, size_t len)
{
	return f->version == version && f->len == len &&
	       gossip_id_equal(&f->id, id) && memcmp(f->attrs, attrs, len) == 0;
}

void facts_pool_init(struct facts_pool *pool)
{
	*pool = (struct facts_pool){0};
}

void facts_pool_finish(struct facts_pool *pool)
{
	assert(pool->all.n == 0);
	index_finish(&pool->all);
}

const struct facts *facts_of(struct facts_pool *pool,
			     const struct gossip_id *id, uint64_t version,
			     const uint8_t *attrs, size_t len)
{
	struct facts head = {.id = *id, .version = version, .n_users = 1};
	uint64_t hash = hash_facts(id, version);
	struct facts *f;

	if (parse_attrs(&head, attrs, len) != 0)
		return NULL;
	for (size_t at = index_begin(&pool->all, hash);
	     (f = index_next(&pool->all, hash, &at)) != NULL;)
		if (has_attrs(f, id, version, attrs, len))
			return facts_keep(f);
	f = xmalloc(sizeof(*f) + len);
	*f = head;
	f->len = (uint16_t)len;
	memcpy(f->attrs, attrs, len);
	index_put(&pool->all, hash, f);
	return f;
}

const struct facts *facts_keep(const struct facts *facts)
{
	struct facts *f = (struct facts *)facts; /* n_users may change */

	f->n_users++;
	return facts;
}

void facts_drop(struct facts_pool *pool, const struct facts *facts)
{
	struct facts *f = (struct facts *)facts;

	assert(f->n_users > 0);
	if (--f->n_users > 0)
		return;
	index_remove(&pool->all, hash_facts(&f->id, f->version), f);
	free(f);
}
