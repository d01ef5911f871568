/* SPDX-License-Identifier: MIT */
/* Reports what a starting node is waiting for, until it serves the filesystem. */
#include "fs/daemon/node_impl.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "fs/cluster/cluster.h"
#include "fs/daemon/mount/starting.h"
#include "fs/daemon/sdnotify.h"
#include "fs/log/log.h"
#include "gossip/base/fd.h"
#include "gossip/bootstrap.h"
#include "gossip/family.h"

#define LOST_QUORUM_REMEDY                                                     \
	"if most voters are lost for good, see 'ringfs recover-quorum --help'"

static char *describe_join_wait(const struct node *n)
{
	bool is_proved = false;
	const char *refusal = cluster_waits(n->cluster, &is_proved);
	const char *waits = gossip_bootstrap_waits(cluster_gossip(n->cluster));

	if (waits[0] != '\0')
		return xasprintf("waiting to join or create a cluster: %s%s%s",
				 waits, refusal[0] != '\0' ? "; " : "",
				 refusal);
	if (refusal[0] != '\0')
		return xasprintf("cannot join yet: %s", refusal);
	size_t n_joins = 0;
	char *const *joins = node_joins(n, &n_joins);
	char *list = xlist(joins, n_joins);
	char *why = xasprintf("waiting for a member to answer at %s", list);

	free(list);
	return why;
}

/* Return whether a backup is configured but was not read. A former member ignores
 * a backup that is named only in its configuration file. */
static bool ignores_backup(const struct node *n)
{
	return options_join_or_create(n->options) &&
	       !state_has_cluster(&n->state) && n->options->restore != NULL &&
	       n->wish.backup == NULL;
}

static char *why_no_cluster(const struct node *n)
{
	char *awaited = describe_join_wait(n);
	bool is_ipv6 = gossip_may_need_ipv6(cluster_gossip(n->cluster));
	char *why = xasprintf(
		"%s%s%s", awaited, is_ipv6 ? "; " GOSSIP_IPV6_HINT : "",
		ignores_backup(n) ? "; " OPTIONS_RESTORE_HINT : "");

	free(awaited);
	return why;
}

/* Until it has three voters, a new cluster cannot survive the loss of the node
 * that created it. */
static bool depends_on_creator(const struct node *n, uint32_t n_voters)
{
	return n_voters < 3 && n_voters < n->options->expect;
}

static char *why_no_quorum(const struct node *n,
			   const struct ring_status *status)
{
	struct gossip_stats stats;

	gossip_stats(cluster_gossip(n->cluster), &stats);
	if (stats.other_key[0] != '\0')
		return xasprintf(
			"this node and the one at %s have different secret "
			"keys; copy the current key file to the node that "
			"lacks it, and restart that node (%s)",
			stats.other_key, status->reason);
	if (!options_join_or_create(n->options) || !n->state.has_joined)
		return xstrdup(status->reason);
	/* Mention recover-quorum even if there are few voters. That does not
	 * prove that the cluster is new, because a leader may have sent only a
	 * part of its log before it stepped down. */
	return xasprintf("%s; " LOST_QUORUM_REMEDY "%s", status->reason,
			 depends_on_creator(n, status->n_voters)
				 ? "; " GOSSIP_BOOTSTRAP_REMEDY
				 : "");
}

char *node_waiting_reason(const struct node *n)
{
	struct ring_status status;

	if (n->failure != NULL)
		return xstrdup(n->failure);
	if (n->stopping)
		return xstrdup("this node is stopping");
	if (n->is_creating)
		return xstrdup("this node is creating the cluster");
	if (n->ring == NULL || cluster_is_unsure(n->cluster))
		return why_no_cluster(n);
	ring_status(n->ring, &status);
	return status.has_quorum ? xstrdup(status.reason)
				 : why_no_quorum(n, &status);
}

void node_waiting_log(struct node *n)
{
	char *why = node_waiting_reason(n);
	char *status = xasprintf("STATUS=%s", why);

	if (n->logged_reason == NULL || strcmp(why, n->logged_reason) != 0)
		log_warning("not ready yet: %s", why);
	sdnotify(status);
	free(status);
	free(n->logged_reason);
	n->logged_reason = why;
}

static void on_status_query(uv_poll_t *handle, int status, int events)
{
	const struct node *n = handle->data;
	char *why = node_waiting_reason(n);
	char *sentence = xasprintf(
		"%s%s", n->failure == NULL ? STARTING_TEXT ": " : "", why);

	(void)status, (void)events;
	starting_answer(n->starting.fd, sentence, n->options->allow_other);
	free(sentence);
	free(why);
}

void node_waiting_listen(struct node *n)
{
	n->starting.fd = starting_listen(n->options->mountpoint);
	if (n->starting.fd < 0 ||
	    uv_poll_init(&n->loop, &n->starting.poll, n->starting.fd) != 0) {
		fd_close(&n->starting.fd);
		return;
	}
	n->starting.is_open = true;
	n->starting.poll.data = n;
	uv_poll_start(&n->starting.poll, UV_READABLE, on_status_query);
}

void node_waiting_end(struct node *n)
{
	if (!n->starting.is_open)
		return;
	n->starting.is_open = false;
	uv_close((uv_handle_t *)&n->starting.poll, NULL);
	/* The disk threads may have a copy of the descriptor. */
	shutdown(n->starting.fd, SHUT_RDWR);
	fd_close(&n->starting.fd);
}
