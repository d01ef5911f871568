/* SPDX-License-Identifier: MIT */
/* Replays the old log, and writes the new one. The formats of log segments, entry
 * headers and snapshot metadata have not changed since the old release
 * (ring/disk/wal_format.c, ring/log/). */
#include "ring/migrate/migrate.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "gossip/base/util.h"
#include "ring/disk/wal.h"
#include "ring/log/seed/seed.h"
#include "ring/migrate/old.h"

/* libraft's entry types RAFT_COMMAND and RAFT_CHANGE. */
#define ENTRY_COMMAND 1
#define ENTRY_SERVERS 3

/* The weight of a term in seed_snapshot_index(). It exceeds the number of
 * uncommitted entries that a leader can have. */
#define INDEXES_PER_TERM (UINT64_C(1) << 24)

struct ring_migration {
	struct old_machine machine;
	uint64_t index, term; /* position of the last applied entry */
	struct buf servers;   /* the Raft configuration at that entry */
	bool is_installed;    /* the store came from another node */
};

struct ring_migration *ring_migration_create(void)
{
	return xcalloc(1, sizeof(struct ring_migration));
}

void ring_migration_destroy(struct ring_migration *m)
{
	old_keys_finish(&m->machine);
	free(m->machine.nodes);
	free(m->machine.owners);
	free(m->servers.base);
	free(m);
}

int ring_migration_load_key(struct ring_migration *m, const void *bytes,
			    size_t len)
{
	return old_load_key(&m->machine, bytes, len);
}

int ring_migration_load_meta(struct ring_migration *m, const void *bytes,
			     size_t len)
{
	return old_load_meta(&m->machine, bytes, len);
}

int ring_migration_load_snapshot(struct ring_migration *m, const void *bytes,
				 size_t len)
{
	struct bytes_in in = bytes_in_of(bytes, len);

	m->index = bytes_u64(&in);
	m->term = bytes_u64(&in);
	bytes_u64(&in); /* the index of the configuration */
	struct bytes_in servers = bytes_chunk(&in);

	buf_put(&m->servers, servers.at, bytes_left(&servers));
	m->is_installed = bytes_left(&in) > 0;
	return in.bad ? -EBADMSG : 0;
}

static int apply_entry(struct ring_migration *m, const struct wal_entry *e)
{
	struct bytes_in in = bytes_in_of(e->data, e->len);
	uint32_t len = bytes_u32(&in);

	m->index = m->machine.index = e->index;
	m->term = e->term;
	if (e->type == ENTRY_SERVERS) {
		m->servers.len = 0;
		buf_put(&m->servers, e->data, e->len);
	}
	if (e->type != ENTRY_COMMAND)
		return 0;
	bytes_u32(&in);
	const uint8_t *bytes = bytes_take(&in, len);

	return bytes == NULL ? -EBADMSG : old_apply(&m->machine, bytes, len);
}

static int replay_log(struct ring_migration *m, const struct wal_found *log,
		      char *errmsg)
{
	/* The node received this store as a snapshot, and crashed before it could reset
	 * its log. The entries in the log are obsolete. */
	if (m->is_installed && log->first <= m->index)
		return 0;
	if (log->first > m->index + 1 ||
	    log->first + log->n_entries <= m->index)
		return gossip_refuse(errmsg, -EUCLEAN,
				     "entries are missing between the store, "
				     "which is as of entry %" PRIu64
				     ", and the log",
				     m->index);
	for (size_t i = 0; i < log->n_entries; i++)
		if (log->entry[i].index > m->index &&
		    apply_entry(m, &log->entry[i]) != 0)
			return gossip_refuse(errmsg, -EUCLEAN,
					     "entry %" PRIu64
					     " of the log is not understood",
					     m->index);
	return 0;
}

/* Return the index of the initial snapshot (the seed) of the new log. The seeds of all
 * nodes have the same term, so their indexes must preserve Raft's order of the old
 * logs: first by last term, then by length. */
static uint64_t seed_snapshot_index(const struct ring_migration *m)
{
	return m->term * INDEXES_PER_TERM + m->index;
}

static int write_initial_snapshot(struct ring_migration *m,
				  const struct wal_found *log, const char *dir,
				  const struct ring_migration_ids *ids,
				  char *errmsg)
{
	struct group_seed seed = {.dir = dir,
				  .cluster = ids->new_cluster,
				  .node = ids->node,
				  .server = log->server,
				  .generation = log->generation,
				  .term = log->term > SEED_TERM ? log->term
								: SEED_TERM,
				  .index = seed_snapshot_index(m),
				  .configuration = m->servers};
	struct store_batch batch = {0};

	m->machine.index = seed.index;
	m->machine.cluster = ids->new_cluster;
	old_convert(&m->machine, &batch);
	int rc = group_seed(&seed, &batch, errmsg);

	store_batch_finish(&batch);
	return rc;
}

int ring_migration_run(struct ring_migration *m, const char *from,
		       const char *to, const struct ring_migration_ids *ids,
		       char errmsg[RING_ERRMSG_SIZE])
{
	struct wal_config config = {.dir = from,
				    .cluster = ids->old_cluster,
				    .node = ids->node,
				    .segment_bytes = WAL_SEGMENT_BYTES};
	struct wal_found log;
	struct wal *wal;
	int rc = wal_open(&config, false, &wal, &log, errmsg);

	/* Replace the message of wal_open(). It names the temporary copy, and advises
	 * removing a state directory that may have the only copy of the data. */
	if (rc == -EUCLEAN || rc == -ENOENT || rc == -EXDEV ||
	    rc == -EPROTONOSUPPORT)
		return gossip_refuse(
			errmsg, -EUCLEAN,
			"the log in the state's folder 'wal' is "
			"damaged or incomplete; nothing was changed");
	if (rc != 0)
		return rc;
	wal_close(wal);
	rc = replay_log(m, &log, errmsg);
	if (rc == 0 && m->machine.vnodes != 0)
		rc = write_initial_snapshot(m, &log, to, ids, errmsg);
	wal_found_finish(&log);
	return rc;
}

size_t ring_migration_n_keys(const struct ring_migration *m)
{
	return HASH_COUNT(m->machine.keys);
}

const char *ring_migration_node_name(const struct ring_migration *m,
				     const struct gossip_id *node)
{
	uint32_t index = old_node_find(&m->machine, node);

	return index != RING_NONE ? m->machine.nodes[index].name : NULL;
}
