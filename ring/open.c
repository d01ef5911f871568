/* SPDX-License-Identifier: MIT */
/* Opening and closing a ring. This file also gives the group its callbacks;
 * these run inside of a call into the group, so they only record what it
 * reports. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "gossip/base/util.h"
#include "ring/ring_impl.h"

/* ---- The group's callbacks ---- */

/* Check the settings in the log's first command, before the log is applied. */
static int peek(void *data, const void *bytes, size_t len)
{
	struct ring *r = data;
	const struct ring_settings *asked = &r->config.settings;
	const struct machine_events none = {0};

	if (machine_settings(r->keys) != NULL) /* from the store */
		return ring_settings_agree(asked, machine_settings(r->keys),
					   r->errmsg);
	struct machine *scratch = machine_create(&none);
	int rc = 0;

	if (machine_apply(scratch, 1, bytes, len) == 0 &&
	    machine_settings(scratch) != NULL)
		rc = ring_settings_agree(asked, machine_settings(scratch),
					 r->errmsg);
	machine_destroy(scratch);
	return rc;
}

static int on_apply(void *data, uint64_t index, const void *bytes, size_t len)
{
	int rc = applied_entry(data, index, bytes, len);

	succession_on_applied(data, index);
	return rc;
}

static bool on_collect(void *data, struct store_batch *out)
{
	return machine_collect_slice(((struct ring *)data)->keys, out);
}

static struct machine *on_make(void *data)
{
	return applied_machine(data);
}

/* This is the machine of our own store, at the start, or that of another node.
 * Events recorded so far are about the old machine, so they are told first. */
static void on_use(void *data, struct machine *machine)
{
	struct ring *r = data;

	applied_run(r);
	if (r->old_keys == NULL)
		r->old_keys = r->keys;
	else
		machine_destroy(r->keys);
	r->keys = machine;
	key_ends_on_loaded(r);
	if (r->is_open)
		applied_replaced(r);
}

static void on_send(void *data, const struct gossip_id *to, bool bulk,
		    const void *bytes, size_t len)
{
	out_group(data, to, bulk, bytes, len);
}

static void on_send_now(void *data, const struct gossip_id *to, bool bulk,
			const void *bytes, size_t len)
{
	out_group(data, to, bulk, bytes, len);
	out_now(data);
}

static bool has_backlog(void *data, const struct gossip_id *to)
{
	struct traffic t = ring_traffic(data, to);

	return traffic_has_backlog(&t);
}

static void on_log(void *data, int level, const char *line)
{
	struct ring *r = data;

	r->config.on_log(r->config.data, level, line);
}

static void on_wake(void *data)
{
	struct ring *r = data;

	r->config.wake(r->config.data);
}

/* ---- Opening ---- */

/* DIR/started records that there was a log. If the log is missing at a later
 * start, it was lost, and to start a new one in silence would lose every
 * key. */
static char *started_path(const struct ring *r)
{
	char *path;

	if (asprintf(&path, "%s/started", r->dir) < 0)
		path = mem_check(NULL);
	return path;
}

static bool has_started(const struct ring *r)
{
	char *path = started_path(r);
	bool yes = access(path, F_OK) == 0;

	free(path);
	return yes;
}

static int sync_dir(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = fd < 0 || fsync(fd) != 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return rc;
}

static int mark_started(struct ring *r)
{
	char *path = started_path(r);
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	int rc = fd < 0 ? -errno : 0;

	if (rc == 0 && fsync(fd) != 0)
		rc = -errno;
	if (fd >= 0)
		close(fd);
	if (rc == 0)
		rc = sync_dir(r->dir);
	if (rc != 0)
		snprintf(r->errmsg, RING_ERRMSG_SIZE,
			 "%s: cannot be created: %s", path, strerror(-rc));
	free(path);
	return rc;
}

static int open_group(struct ring *r, bool started)
{
	struct group_config config = {.dir = r->dir,
				      .cluster = r->config.cluster,
				      .node = r->config.id,
				      .generation = r->config.generation,
				      .create = !started && !r->config.join,
				      .join = r->config.join,
				      .is_moved = r->config.is_moved,
				      .is_rebooted = r->config.is_rebooted,
				      .has_witness = r->config.has_witness,
				      .is_distant = r->config.is_distant,
				      .apply = on_apply,
				      .collect = on_collect,
				      .make = on_make,
				      .load_key = machine_load_key,
				      .load_meta = machine_load_meta,
				      .load_end = machine_load_end,
				      .use = on_use,
				      .drop = machine_destroy,
				      .on_log = on_log,
				      .send = on_send,
				      .send_now = on_send_now,
				      .has_backlog = has_backlog,
				      .wake = on_wake,
				      .data = r,
				      .inline_jobs = r->config.inline_jobs};

	return group_open(&config, r->now_ms, peek, &r->group, r->errmsg);
}

static struct ring *ring_create(const struct ring_config *config,
				uint64_t now_ms)
{
	struct ring *r = xcalloc(1, sizeof(*r));

	r->config = *config;
	r->dir = mem_check(strdup(config->dir));
	r->name = mem_check(strdup(config->name));
	r->now_ms = r->opened_ms = now_ms;
	r->log.leaderless_ms = now_ms;
	r->requests.next_seq = 1;
	r->requests.send_ms = UINT64_MAX;
	r->requests.tail = &r->requests.first;
	r->requests.done_tail = &r->requests.done;
	r->inbox.tail = &r->inbox.first;
	r->wanted = ring_settings_wanted(&config->settings);
	/* Do not ask others for a lease: a leader of 2.1.0 refuses any but its own. */
	r->config.settings.lease_ms = RING_UNSET;
	life_create(r);
	return r;
}

static void ring_destroy(struct ring *r)
{
	inbox_clear(r);
	voters_destroy(r);
	lives_destroy(r);
	expire_destroy(r);
	rebalance_reset(r);
	life_destroy(r);
	force_destroy(r);
	handover_destroy(r);
	next_destroy(r);
	queues_destroy(r);
	orphan_destroy(r);
	retries_destroy(r);
	retake_destroy(r);
	losses_destroy(r);
	view_destroy(r);
	elections_destroy(r);
	applied_destroy(r);
	log_destroy(r);
	out_destroy(r);
	machine_destroy(r->old_keys);
	machine_destroy(r->keys);
	member_destroy(r);
	free(r->heards.items);
	free(r->heards.bytes.base);
	free(r->succession.timers.base);
	free(r->dir);
	free(r->name);
	free(r);
}

int ring_open(const struct ring_config *config, uint64_t now_ms,
	      struct ring **out, char errmsg[RING_ERRMSG_SIZE])
{
	struct ring *r = ring_create(config, now_ms);
	bool started = has_started(r);

	r->errmsg = errmsg;
	r->newcomer.has_new_log = !started;
	int rc = succession_begin(r);

	if (rc != 0)
		snprintf(errmsg, RING_ERRMSG_SIZE,
			 "cannot decode the state handed over by the previous "
			 "daemon");
	else
		rc = open_group(r, started);
	if (rc != 0)
		goto err_ring;
	if (r->succession.heard.server != 0)
		group_recall(r->group, now_ms, &r->succession.heard);
	if (!started) {
		rc = mark_started(r);
		if (rc != 0)
			goto err_group;
	}
	r->errmsg = NULL;
	r->generation.number = group_generation(r->group);
	succession_set_baseline(r);
	log_refresh(r);
	life_set_raft(r);
	r->told = ring_health(r);
	r->is_open = true;
	*out = r;
	return 0;

err_group:
	group_close(r->group);
err_ring:
	ring_destroy(r);
	return rc;
}

bool ring_disk_step(struct ring *r)
{
	bool log = group_disk_step(r->group, true);

	return group_disk_step(r->group, false) || log;
}

/* ---- Closing ---- */

bool ring_close(struct ring *r)
{
	if (r == NULL)
		return true;
	bool ended = group_close(r->group);

	next_cancel(r);
	request_destroy(r);
	force_cancel(r);
	ring_tell_answers(request_take_done(r));
	ring_destroy(r);
	return ended;
}
