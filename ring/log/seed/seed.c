/* SPDX-License-Identifier: MIT */
#include "ring/log/seed/seed.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "gossip/base/util.h"
#include "ring/log/group_impl.h"

static int put_snapshot(const struct group_seed *seed, uint64_t server,
			struct buf *out)
{
	struct raft_snapshot s = {.index = seed->index,
				  .term = SEED_TERM,
				  .configuration_index = seed->index};
	struct raft_buffer given = {.base = seed->configuration.base,
				    .len = seed->configuration.len};
	char address[GOSSIP_ID_SIZE];
	int rc;

	gossip_id_text(&seed->node, address);
	raft_configuration_init(&s.configuration);
	if (given.len > 0)
		rc = raft_configuration_decode(&given, &s.configuration);
	else
		rc = raft_configuration_add(&s.configuration, server, address,
					    RAFT_VOTER);
	if (rc != 0)
		return -EUCLEAN;
	group_io_put_snapshot(out, &s, false);
	raft_configuration_close(&s.configuration);
	return 0;
}

static int write_log(const struct group_seed *seed, uint64_t *server,
		     char *errmsg)
{
	struct wal_config config = {.dir = seed->dir,
				    .cluster = seed->cluster,
				    .node = seed->node,
				    .server = seed->server,
				    .generation = seed->generation,
				    .segment_bytes = WAL_SEGMENT_BYTES};
	struct wal_found found;
	struct wal *wal;
	int rc = wal_open(&config, true, &wal, &found, errmsg);

	if (rc != 0)
		return rc;
	*server = found.server;
	wal_found_finish(&found);
	rc = wal_set_vote(wal, seed->term, 0);
	if (rc == 0)
		rc = wal_restart(wal, seed->index + 1);
	if (rc == 0)
		rc = wal_sync(wal);
	wal_close(wal);
	if (rc != 0)
		gossip_refuse(errmsg, rc, "%.300s/wal cannot be written: %s",
			      seed->dir, strerror(-rc));
	return rc;
}

static int write_store(const char *dir, const struct store_batch *batch,
		       char *errmsg)
{
	struct store *store;
	int rc = store_open(dir, &store, errmsg);

	if (rc != 0)
		return rc;
	rc = store_write(store, batch);
	store_close(store);
	if (rc != 0)
		gossip_refuse(errmsg, rc, "%.300s/store cannot be written: %s",
			      dir, strerror(-rc));
	return rc;
}

int group_seed(const struct group_seed *seed, struct store_batch *batch,
	       char errmsg[RING_ERRMSG_SIZE])
{
	uint64_t server;

	assert(seed->index > 1 && seed->term >= SEED_TERM);
	int rc = write_log(seed, &server, errmsg);

	if (rc != 0)
		return rc;
	rc = put_snapshot(seed, server, &batch->snapshot);
	if (rc != 0)
		return gossip_refuse(errmsg, rc,
				     "the list of servers cannot be decoded");
	return write_store(seed->dir, batch, errmsg);
}
