/* SPDX-License-Identifier: MIT */
/* Salvages a damaged log if the store (the snapshot) covers the damaged
 * entries. */
#include "ring/log/group_impl.h"

#include <errno.h>
#include <stdlib.h>

static int ignore_key(void *data, const void *record, size_t len)
{
	(void)data;
	(void)record;
	(void)len;
	return 0;
}

/* Read the store's snapshot record. All keys are read too, so that a damaged
 * store is never trusted to replace log entries. */
static int read_snapshot_record(const char *dir, struct buf *out)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct buf meta = {0};
	struct store *store = NULL;

	if (store_files(dir) == 0) /* store_open() would create it */
		return -ENOENT;
	int rc = store_open(dir, &store, errmsg);

	if (rc == 0)
		rc = store_load(store, ignore_key, NULL, &meta, out, errmsg);
	free(meta.base);
	store_close(store);
	return rc;
}

/* Return the raft id of the only voter, or 0 if there are several. */
static uint64_t only_voter(const struct raft_configuration *c)
{
	uint64_t id = 0;

	for (unsigned i = 0; i < c->n; i++) {
		if (c->servers[i].role != RAFT_VOTER)
			continue;
		if (id != 0)
			return 0;
		id = c->servers[i].id;
	}
	return id;
}

/* Find out up to which log index the store in dir can replace the log. Returns
 * -EUCLEAN if the store is missing, damaged, or came from the leader, or -ENOMEM. */
static int read_store_coverage(const char *dir, struct wal_cover *out)
{
	struct raft_snapshot s = {0};
	struct buf record = {0};
	bool is_received = false;
	int rc = read_snapshot_record(dir, &record);
	bool is_found = rc == 0 && record.len > 0 &&
			group_io_snapshot(&record, &s, &is_received) == 0;

	free(record.base);
	if (!is_found)
		return rc == -ENOMEM ? rc : -EUCLEAN;
	*out = (struct wal_cover){.index = s.index,
				  .only_voter = only_voter(&s.configuration),
				  .only_voter_since = s.configuration_index};
	raft_configuration_close(&s.configuration);
	/* A store that was received from the leader says nothing about this log. */
	return is_received ? -EUCLEAN : 0;
}

int group_salvage(const struct group_config *config, bool is_dry_run)
{
	const struct wal_config log = {.dir = config->dir,
				       .cluster = config->cluster,
				       .node = config->node,
				       .segment_bytes = WAL_SEGMENT_BYTES,
				       .has_witness = config->has_witness};
	struct wal_cover cover;
	int rc = read_store_coverage(config->dir, &cover);

	return rc != 0 ? rc : wal_salvage(&log, &cover, is_dry_run);
}
