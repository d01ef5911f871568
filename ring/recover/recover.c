/* SPDX-License-Identifier: MIT */
/* Reads a node's log and store while its daemon does not run, and can make them
 * a cluster of one: the last resort when a majority of the voters is gone.
 *
 * The machine in this file reports to nobody. It is loaded from the store, and
 * the whole log is applied to it, to get the names of the nodes and the number
 * of keys. */
#include "ring/recover/recover.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/mem.h"
#include "gossip/base/util.h"
#include "ring/backup/backup.h"
#include "ring/disk/store.h"
#include "ring/disk/wal.h"
#include "ring/disk/witness.h"
#include "ring/log/group.h"
#include "ring/machine/dump.h"
#include "ring/machine/machine.h"

/* This file exists from ring_recover() until ring_complete_recovery(). */
#define MARKER "recovering"

static int on_apply(void *data, uint64_t index, const void *bytes, size_t len)
{
	return machine_apply(*(struct machine **)data, index, bytes, len);
}

static struct machine *on_make(void *data)
{
	const struct machine_events none = {0};

	(void)data;
	return machine_create(&none);
}

static void on_use(void *data, struct machine *machine)
{
	*(struct machine **)data = machine;
}

static void on_log(void *data, int level, const char *line)
{
	(void)data;
	(void)level;
	(void)line; /* what a crash has left is cut off silently */
}

static uint64_t mtime_us(int dir_fd, const char *name)
{
	struct stat st;

	if (fstatat(dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return 0;
	return (uint64_t)st.st_mtim.tv_sec * 1000000 +
	       (uint64_t)st.st_mtim.tv_nsec / 1000;
}

/* Get the time of the last write. Call this before anything is opened, which
 * may write. */
static uint64_t last_write_us(const char *dir)
{
	char path[4096];
	const struct dirent *e;
	uint64_t last = 0;

	snprintf(path, sizeof(path), "%s/wal", dir);
	DIR *wal = opendir(path);

	while (wal != NULL && (e = readdir(wal)) != NULL) {
		const char *dot = strrchr(e->d_name, '.');

		if (dot == NULL || strcmp(dot, ".seg") != 0)
			continue;
		uint64_t us = mtime_us(dirfd(wal), e->d_name);

		last = us > last ? us : last;
	}
	if (wal != NULL)
		closedir(wal);
	return last;
}

static void put_server(const struct machine *keys, const struct group_server *s,
		       const struct group_config *config,
		       struct ring_server *out)
{
	const struct ring_node *n =
		machine_node(keys, machine_find_node(keys, &s->node));

	out->id = s->node;
	out->role = s->role;
	out->is_self = memcmp(&s->node, &config->node, sizeof(s->node)) == 0;
	if (n == NULL)
		return;
	out->n_keys = n->n_keys;
	snprintf(out->name, sizeof(out->name), "%s", n->name);
}

/* This log may be outdated, so count even idle nodes and elections. */
static void put_longest_command(const struct machine *keys,
				const struct ring_node *self,
				struct ring_log *out)
{
	const struct ring_election *e = NULL;
	const struct ring_node *n = NULL;
	const char *name = "";

	while ((n = machine_next_node(keys, n)) != NULL) {
		struct machine_up up;

		machine_get_up(keys, n->index, &up);
		if (n != self && up.grace_ms > out->commands_ms) {
			out->commands_ms = up.grace_ms;
			name = n->name;
		}
	}
	while ((e = machine_next_election(keys, e)) != NULL)
		if (e->ttl_ms > out->commands_ms) {
			out->commands_ms = e->ttl_ms;
			out->is_cause_election = true;
			name = e->name;
		}
	snprintf(out->commands_cause, sizeof(out->commands_cause), "%s", name);
}

static void put_terms(const struct group_log *log, struct ring_log *out)
{
	_Static_assert(RING_LOG_TERMS == TIMELINE_TERMS, "all terms must fit");
	out->committed = (struct ring_log_place){log->committed_term,
						 log->committed_index};
	out->n_terms = log->terms.n;
	for (size_t i = 0; i < out->n_terms; i++)
		out->terms[i] = (struct ring_log_place){log->terms.at[i].term,
							log->terms.at[i].first};
}

static void put_log(const struct machine *keys, const struct group_log *log,
		    const struct group_config *config, struct ring_log *out)
{
	const struct ring_node *self =
		machine_node(keys, machine_find_node(keys, &config->node));

	out->boot = self != NULL ? self->boot : 0;
	out->index = log->index;
	out->term = log->term;
	put_terms(log, out);
	out->branch = (struct ring_branch){.is_known = true,
					   .is_forked = log->is_forked,
					   .generation = log->generation};
	out->n_recoveries = log->generation >> WAL_GENERATION_BITS;
	out->lease_ms = machine_longest_lease_ms(keys);
	put_longest_command(keys, self, out);
	out->n_keys = machine_n_unfinished(keys);
	out->servers = xcalloc(log->n_servers + 1, sizeof(*out->servers));
	out->n_servers = log->n_servers;
	for (size_t i = 0; i < log->n_servers; i++) {
		put_server(keys, &log->servers[i], config, &out->servers[i]);
		out->n_voters += log->servers[i].role == RING_ROLE_VOTER;
	}
}

/* Run what, which is group_look or one of its variants. */
static int run(const char *dir, struct group_config *config,
	       int (*what)(const struct group_config *config,
			   struct group_log *out, char *errmsg),
	       struct ring_log *out, char *errmsg)
{
	struct machine *keys = NULL;
	struct group_log log;

	*out = (struct ring_log){.written_us = last_write_us(dir)};
	config->dir = dir;
	config->apply = on_apply;
	config->make = on_make;
	config->load_key = machine_load_key;
	config->load_meta = machine_load_meta;
	config->load_end = machine_load_end;
	config->use = on_use;
	config->drop = machine_destroy;
	config->on_log = on_log;
	config->data = &keys;
	int rc = what(config, &log, errmsg);

	if (rc == 0) {
		machine_move_all(keys);
		put_log(keys, &log, config, out);
		free(log.servers);
	}
	machine_destroy(keys);
	return rc;
}

int ring_look(const char *dir, const struct gossip_id *cluster,
	      const struct gossip_id *id, struct ring_log *out,
	      char errmsg[RING_ERRMSG_SIZE])
{
	struct group_config config = {.cluster = *cluster, .node = *id};

	return run(dir, &config, group_look, out, errmsg);
}

int ring_check_log(const char *dir, const struct gossip_id *cluster,
		   const struct gossip_id *id, struct ring_log *out,
		   char errmsg[RING_ERRMSG_SIZE])
{
	struct group_config config = {
		.cluster = *cluster, .node = *id, .has_witness = true};

	return run(dir, &config, group_look, out, errmsg);
}

int ring_salvage_log(const char *dir, const struct gossip_id *cluster,
		     const struct gossip_id *id, bool is_dry_run)
{
	const struct group_config config = {.dir = dir,
					    .cluster = *cluster,
					    .node = *id,
					    .has_witness = true};

	return group_salvage(&config, is_dry_run);
}

int ring_correct_log(const char *dir, const struct gossip_id *cluster,
		     const struct gossip_id *id, bool is_dry_run)
{
	const struct wal_config config = {.dir = dir,
					  .cluster = *cluster,
					  .node = *id,
					  .has_witness = true};

	return wal_correct(&config, is_dry_run);
}

int ring_check_open_log(const char *dir, const struct gossip_id *cluster,
			const struct gossip_id *id,
			char errmsg[RING_ERRMSG_SIZE])
{
	const struct wal_config config = {.dir = dir,
					  .cluster = *cluster,
					  .node = *id,
					  .has_witness = true};

	return wal_check(&config, errmsg);
}

bool ring_is_damage(int rc)
{
	return wal_is_damage(rc);
}

static bool is_store_damaged(const char *dir)
{
	char errmsg[RING_ERRMSG_SIZE];
	struct store *store = NULL;
	int rc = store_open(dir, &store, errmsg);

	if (rc == 0)
		rc = store_check(store, errmsg);
	store_close(store);
	return rc == -EUCLEAN || rc == -ENOENT || rc == -EIO;
}

bool ring_find_bare_log(const char *dir, const struct gossip_id *cluster,
			const struct gossip_id *id, struct ring_bare_log *out)
{
	const struct wal_config config = {.dir = dir,
					  .cluster = *cluster,
					  .node = *id,
					  .segment_bytes = WAL_SEGMENT_BYTES,
					  .has_witness = true};
	char errmsg[RING_ERRMSG_SIZE];
	struct wal_found found;
	struct wal *wal;

	if (wal_open(&config, false, &wal, &found, errmsg) != 0)
		return false;
	wal_close(wal);
	const bool is_bare = found.n_entries > 0 && is_store_damaged(dir);

	if (is_bare) {
		const struct wal_entry *last =
			&found.entry[found.n_entries - 1];

		*out = (struct ring_bare_log){.index = last->index,
					      .term = last->term,
					      .is_whole = found.first == 1};
	}
	wal_found_finish(&found);
	return is_bare;
}

struct ring_branch ring_witnessed_branch(const char *dir)
{
	struct timeline t;

	witness_find_timeline(dir, &t);
	return (struct ring_branch){.is_known = t.terms.n > 0,
				    .is_forked = t.is_forked,
				    .generation = t.generation};
}

int ring_accept_log(const char *dir)
{
	return witness_remove(dir);
}

bool ring_log_owner(const char *dir, struct gossip_id *cluster,
		    struct gossip_id *id)
{
	return wal_owner(dir, cluster, id);
}

void ring_log_finish(struct ring_log *log)
{
	free(log->servers);
	*log = (struct ring_log){0};
}

/* Create or remove the marker, and flush that. */
static int set_marker(const char *dir, bool is_set, char *errmsg)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = fd < 0	  ? -1
		 : is_set ? mknodat(fd, MARKER, S_IFREG | 0600, 0)
			  : unlinkat(fd, MARKER, 0);

	rc = (rc == 0 || errno == EEXIST) && fsync(fd) == 0 ? 0 : -errno;
	if (fd >= 0)
		close(fd);
	if (rc != 0)
		snprintf(errmsg, RING_ERRMSG_SIZE, "%s/" MARKER ": %s", dir,
			 strerror(-rc));
	return rc;
}

static bool has_marker(const char *dir)
{
	char *path = xasprintf("%s/" MARKER, dir);
	bool has = access(path, F_OK) == 0;

	free(path);
	return has;
}

int ring_recover(const char *dir, const struct gossip_id *cluster,
		 const struct gossip_id *id, char errmsg[RING_ERRMSG_SIZE])
{
	struct group_config config = {.cluster = *cluster, .node = *id};
	struct ring_log was = {0};
	int rc = set_marker(dir, true, errmsg);

	if (rc == 0)
		rc = run(dir, &config, group_recover, &was, errmsg);
	ring_log_finish(&was);
	return rc;
}

/* The lost voters have issued an unknown number of tokens since this log's last
 * entry, like a cluster since its last backup. */
static bool collect_with_new_tokens(void *data, struct store_batch *out)
{
	struct machine *keys = *(struct machine **)data;

	machine_move_all(keys);
	machine_skip_tokens(keys,
			    ring_first_token(machine_last_token(keys),
					     machine_wall_us(keys), wall_us()));
	machine_collect(keys, out);
	return true;
}

int ring_complete_recovery(const char *dir, const struct gossip_id *cluster,
			   const struct gossip_id *id,
			   char errmsg[RING_ERRMSG_SIZE])
{
	struct group_config config = {.cluster = *cluster,
				      .node = *id,
				      .collect = collect_with_new_tokens};
	struct ring_log log;

	if (!has_marker(dir))
		return 0;
	int rc = run(dir, &config, group_store_recovered, &log, errmsg);
	bool has_no_log = rc == -ENOENT || rc == -ENODATA; /* after a repair */

	ring_log_finish(&log);
	return rc == 0 || has_no_log ? set_marker(dir, false, errmsg) : rc;
}

/* Remove only the log. The store that belongs to it is set aside when the next
 * log is created. */
int ring_remove_log(const char *dir)
{
	return wal_remove(dir);
}
