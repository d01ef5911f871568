/* SPDX-License-Identifier: MIT */
/* Starts the node's membership and its ring. With both --new and --join, an empty
 * node starts as one that joins. If it is chosen to create the cluster
 * (gossip/bootstrap/core.h), it closes that membership and starts again as the
 * first member, because a restore replaces gossip's files. */
#include "fs/daemon/node_impl.h"

#include <fcntl.h>

#include "fs/backup/backup.h"
#include "fs/cluster/cluster.h"
#include "fs/daemon/state/bootstrap.h"
#include "fs/daemon/upgrade/aside.h"
#include "fs/log/log.h"
#include "gossip/bootstrap.h"
#include "gossip/family.h"

/* Timeouts after an upgrade, counted from when the stored keys are loaded. */
#define LEASE_WAIT_MS  2000 /* longest time that callers wait for the lease */
#define LEADER_WAIT_MS 400  /* delay before contacting the leader indirectly */

static bool on_vote(void *data, const struct bootstrap_vote *vote)
{
	struct node *n = data;
	char errmsg[RING_ERRMSG_SIZE];
	int rc = state_save_vote(&n->state, vote, errmsg);

	if (rc != 0)
		node_fail(n, rc, "%s", errmsg);
	return rc == 0;
}

static int create_cluster(struct node *n, char *errmsg)
{
	int rc = state_create_cluster(&n->state, &n->wish, errmsg);

	if (rc != 0)
		return rc;
	log_info("all listed nodes agree: this node creates the cluster%s",
		 n->state.is_restored ? " from the backup" : "");
	node_drop_backup(n);
	n->port.udp_fd = fcntl(n->udp_fd, F_DUPFD_CLOEXEC, 0);
	n->port.tcp_fd = fcntl(n->tcp_fd, F_DUPFD_CLOEXEC, 0);
	node_limit_start(n);
	node_wake_after(n, 0);
	return node_start_cluster(n, errmsg);
}

static void on_cluster_closed(void *data)
{
	struct node *n = data;
	char errmsg[RING_ERRMSG_SIZE];

	n->is_creating = false;
	if (n->is_stop_deferred) {
		node_stop(n);
		return;
	}
	int rc = create_cluster(n, errmsg);

	if (rc != 0)
		node_fail(n, rc, "%s", errmsg);
}

static void on_chosen_to_create(void *data)
{
	struct node *n = data;

	if (n->stopping)
		return;
	n->is_creating = true;
	uv_timer_stop(&n->join);
	cluster_close(n->cluster, on_cluster_closed, n);
	n->cluster = NULL;
}

static enum bootstrap_rank bootstrap_rank_of(const struct options *o)
{
	if (o->is_client)
		return BOOTSTRAP_CLIENT;
	if (o->must_restore)
		return BOOTSTRAP_RESTORES;
	return o->restore != NULL ? BOOTSTRAP_HAS_BACKUP : BOOTSTRAP_SERVER;
}

static int enable_bootstrap(struct node *n, char *errmsg)
{
	const struct options *o = n->options;
	struct gossip_bootstrap_config config = {
		.list = o->joins,
		.n_list = o->n_joins,
		.expect = o->expect,
		.rank = bootstrap_rank_of(o),
		.backup_hash = backup_hash(n->wish.backup),
		.was_member = state_was_member(&n->state),
		.on_vote = on_vote,
		.on_create = on_chosen_to_create,
		.data = n};
	int rc = state_has_cluster(&n->state)
			 ? 0
			 : state_load_vote(&n->state, &config.vote, errmsg);

	if (rc == 0)
		gossip_bootstrap_enable(cluster_gossip(n->cluster), &config);
	return rc;
}

static int open_stored_ring(struct node *n, char *errmsg)
{
	struct ring_config config = {.cluster = n->state.cluster,
				     .settings = n->options->settings,
				     .join = n->state.has_joined};

	if (n->passed != NULL) {
		config.passed = n->passed->ring.at;
		config.passed_len = bytes_left(&n->passed->ring);
	}
	n->can_wait = !n->state.is_founder;
	int rc = node_open_ring(n, config, errmsg);

	if (n->passed != NULL) {
		n->passed->device = aside_take(n->passed->device);
		n->passed->until_ms = boot_ms() + LEASE_WAIT_MS;
		n->passed->hear_ms = boot_ms() + LEADER_WAIT_MS;
	}
	return rc;
}

int node_start_cluster(struct node *n, char *errmsg)
{
	int rc = node_make_cluster(n, errmsg);

	if (rc == 0 && state_has_cluster(&n->state))
		rc = open_stored_ring(n, errmsg);
	if (rc == 0 && options_join_or_create(n->options)) {
		n->can_wait = true;
		rc = enable_bootstrap(n, errmsg);
	}
	if (rc == 0 && gossip_may_need_ipv6(cluster_gossip(n->cluster)))
		log_warning(
			"the machine has no IPv4 address: " GOSSIP_IPV6_HINT);
	return rc == 0 ? cluster_start(n->cluster, errmsg) : rc;
}
