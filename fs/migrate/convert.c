/* SPDX-License-Identifier: MIT */
/* The keys and values in the LMDB files of the old release. Integers in values are
 * little-endian.
 *
 *   store/data.mdb   'k', life u64     the record of a key
 *                    "meta-machine"    the state machine without its keys
 *                    "meta-snapshot"   the log position of the snapshot
 *                    "meta-store"      1 u32 | transaction u64 | number of keys
 *                                      u64 | sum of their checksums u64
 *   gossip/data.mdb  'i', 5 zeros      members, each: id 16 | ip 16 | port u16
 *                                      | seen_s u64
 *
 * The other rows in gossip/data.mdb are not converted. They hold metadata that each
 * member publishes again when it starts. That release had neither values nor events. */
#include "fs/migrate/convert.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#include <xxhash.h>

#include "fs/migrate/table.h"
#include "gossip/base/util.h"
#include "gossip/image.h"
#include "ring/recover/recover.h"

#define MEMBER_BYTES 42

void convert_cluster_id(const struct gossip_id *old, struct gossip_id *out)
{
	XXH128_canonical_t id;

	XXH128_canonicalFromHash(&id, XXH3_128bits(old->b, sizeof(old->b)));
	memcpy(out->b, id.digest, sizeof(out->b));
}

static bool has_key(const struct table_row *row, const char *key, size_t len)
{
	return bytes_left(&row->key) == len &&
	       memcmp(row->key.at, key, len) == 0;
}

#define HAS_KEY(row, literal) has_key(row, literal, sizeof(literal) - 1)

static bool exists(const char *dir, const char *name)
{
	char *path = xasprintf("%s/%s", dir, name);
	bool is_there = access(path, F_OK) == 0;

	free(path);
	return is_there;
}

/* ---- The store ---- */

struct store_reader {
	struct ring_migration *ring;
	uint64_t n_keys, sum;
	unsigned n_metas;
};

/* Check the totals in the row "meta-store", which sorts last, against the rows that
 * were read. A mismatch means that a key is missing, or that LMDB has fallen back to an
 * older transaction. */
static int check_totals(const struct store_reader *s,
			const struct table_row *row)
{
	struct bytes_in in = row->value;
	uint32_t format = bytes_u32(&in);
	uint64_t transaction = bytes_u64(&in), n_keys = bytes_u64(&in);

	return format == 1 && transaction == row->transaction &&
			       n_keys == s->n_keys && bytes_u64(&in) == s->sum
		       ? 0
		       : -EBADMSG;
}

static int on_store_row(void *data, const struct table_row *row)
{
	struct store_reader *s = data;
	const uint8_t *bytes = row->value.at;
	size_t len = bytes_left(&row->value);

	if (bytes_left(&row->key) == 9 && row->key.at[0] == 'k') {
		s->n_keys++;
		s->sum += row->sum;
		return ring_migration_load_key(s->ring, bytes, len);
	}
	s->n_metas++;
	if (HAS_KEY(row, "meta-machine"))
		return ring_migration_load_meta(s->ring, bytes, len);
	if (HAS_KEY(row, "meta-snapshot"))
		return ring_migration_load_snapshot(s->ring, bytes, len);
	return HAS_KEY(row, "meta-store") ? check_totals(s, row) : -EBADMSG;
}

static int read_store(const char *dir, struct ring_migration *ring,
		      char *errmsg)
{
	struct store_reader s = {.ring = ring};
	/* The old release replaced its store with two renames. After a crash between
	 * them, the store is in store.old. */
	char *path = xasprintf("%s/%s/data.mdb", dir,
			       exists(dir, "store") ? "store" : "store.old");
	int rc = table_read(path, on_store_row, &s, errmsg);

	if (rc == 0 && s.n_metas != 3 && s.n_metas + s.n_keys > 0)
		rc = gossip_refuse(errmsg, -EUCLEAN, "'%.300s' is damaged",
				   path);
	free(path);
	return rc;
}

/* ---- The members ---- */

struct member_reader {
	const struct ring_migration *ring;
	struct gossip_image *image;
	size_t n;
};

static int on_gossip_row(void *data, const struct table_row *row)
{
	struct member_reader *r = data;
	struct bytes_in in = row->value;

	while (HAS_KEY(row, "i\0\0\0\0\0") && bytes_left(&in) >= MEMBER_BYTES) {
		struct gossip_contact member = {0};

		bytes_copy(&in, &member.id, sizeof(member.id));
		bytes_copy(&in, member.addr.ip, sizeof(member.addr.ip));
		member.addr.port = bytes_u16(&in);
		member.seen_s = bytes_u64(&in);
		member.name = ring_migration_node_name(r->ring, &member.id);
		gossip_image_member(r->image, &member);
		r->n++;
	}
	return 0;
}

/* A damaged or missing member list does not stop the conversion, because the user can
 * start the node with --join. */
static int convert_members(struct conversion *c,
			   const struct ring_migration *ring, char *errmsg)
{
	struct member_reader r = {.ring = ring, .image = gossip_image_create()};
	char *path = xasprintf("%s/gossip/data.mdb", c->from);
	int rc = table_read(path, on_gossip_row, &r, errmsg);

	c->n_members = r.n;
	c->has_lost_members = rc == -EUCLEAN && r.n == 0;
	if (rc == 0 || rc == -EUCLEAN || rc == -ENOENT)
		rc = gossip_image_write(r.image, c->to, errmsg);
	gossip_image_destroy(r.image);
	free(path);
	return rc;
}

/* ---- The whole conversion ---- */

static int check_result(const struct conversion *c, char *errmsg)
{
	struct ring_log log;

	if (!exists(c->to, "wal"))
		return 0;
	int rc = ring_look(c->to, &c->ids.new_cluster, &c->ids.node, &log,
			   errmsg);

	ring_log_finish(&log);
	if (rc == -EUCLEAN)
		gossip_refuse(errmsg, rc,
			      "the keys and nodes in '%.300s' contradict each "
			      "other",
			      c->from);
	return rc;
}

int convert_run(struct conversion *c, char errmsg[RING_ERRMSG_SIZE])
{
	struct ring_migration *ring = ring_migration_create();
	int rc = read_store(c->from, ring, errmsg);

	if (rc == 0)
		rc = ring_migration_run(ring, c->log, c->to, &c->ids, errmsg);
	if (rc == 0)
		rc = convert_members(c, ring, errmsg);
	c->n_keys = ring_migration_n_keys(ring);
	ring_migration_destroy(ring);
	return rc == 0 ? check_result(c, errmsg) : rc;
}
