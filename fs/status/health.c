/* SPDX-License-Identifier: MIT */
#include "fs/status/health.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fs/status/word.h"
#include "gossip/base/util.h"

#define MEMBERS_NAMED	10
#define QUEUES_NAMED	3
#define FAILOVER_VOTERS 3

static bool str_equal(const char *a, const char *b)
{
	return strcmp(a, b) == 0;
}

static void begin_clause(struct text *out)
{
	text_puts(out, out->len > 0 ? "; " : "");
}

/* ---- Tests of this node ---- */

static bool is_isolated(const struct health *h, struct text *details)
{
	(void)details;
	return str_equal(h->state, "isolated");
}

static bool is_joining(const struct health *h, struct text *details)
{
	(void)details;
	return str_equal(h->state, "joining");
}

static bool is_draining(const struct health *h, struct text *details)
{
	(void)details;
	return str_equal(h->state, "draining");
}

static bool is_stopping(const struct health *h, struct text *details)
{
	(void)details;
	return str_equal(h->state, "stopping") ||
	       str_equal(h->state, "leaving");
}

/* A drain or a stop is intended, and isolation has a condition of its own. */
static bool is_not_writable(const struct health *h, struct text *details)
{
	return h->refuses_work &&
	       (str_equal(h->state, "ready") || is_joining(h, details));
}

/* ---- Tests of the members ---- */

/* Append to details the members for which fault_of() returns a label, and return
 * whether there are any. A member that has left or retired is not expected back,
 * so it is never at fault. */
static bool
list_faulty_members(const struct health *h,
		    const char *(*fault_of)(const struct health_member *m),
		    struct text *details)
{
	size_t n = 0;

	for (size_t i = 0; i < h->n_members; i++) {
		const struct health_member *m = &h->members[i];

		if (word_is_gone(m->word) || fault_of(m) == NULL ||
		    n++ >= MEMBERS_NAMED)
			continue;
		begin_clause(details);
		text_printf(details, "%s %s", m->name, fault_of(m));
	}
	if (n > MEMBERS_NAMED)
		text_printf(details, "; and %zu more", n - MEMBERS_NAMED);
	return n > 0;
}

static const char *down_label(const struct health_member *m)
{
	return str_equal(m->word, "suspect") || str_equal(m->word, "dead")
		       ? m->word
		       : NULL;
}

static const char *unreachable_label(const struct health_member *m)
{
	return str_equal(m->word, "no-udp") || str_equal(m->word, "no-tcp")
		       ? m->word
		       : NULL;
}

static const char *stalled_label(const struct health_member *m)
{
	return m->is_stalled ? "stalled" : NULL;
}

static const char *flapping_label(const struct health_member *m)
{
	return m->is_flapping ? "flapping" : NULL;
}

static bool has_member_down(const struct health *h, struct text *details)
{
	return list_faulty_members(h, down_label, details);
}

static bool has_member_unreachable(const struct health *h, struct text *details)
{
	return list_faulty_members(h, unreachable_label, details);
}

static bool has_member_stalled(const struct health *h, struct text *details)
{
	return list_faulty_members(h, stalled_label, details);
}

static bool has_member_flapping(const struct health *h, struct text *details)
{
	return list_faulty_members(h, flapping_label, details);
}

static bool has_full_disk(const struct health *h, struct text *details)
{
	(void)details;
	for (size_t i = 0; i < h->n_members; i++)
		if (h->members[i].is_disk_full)
			return true;
	return h->is_store_full;
}

/* An isolated node cannot tell how many voters work. */
static bool has_no_failover(const struct health *h, struct text *details)
{
	return !is_isolated(h, details) &&
	       word_lacks_voters(h->n_voters, h->n_tolerated);
}

/* Clients count for --expect, but never vote. If voters and clients together
 * reach --expect, the small number of voters is intended. */
static bool has_too_few_voters(const struct health *h, struct text *details)
{
	uint64_t n_nodes = h->n_voters;

	for (size_t i = 0; i < h->n_members; i++)
		n_nodes += h->members[i].is_client &&
			   !str_equal(h->members[i].word, "left");
	if (h->expect < FAILOVER_VOTERS || h->n_voters >= FAILOVER_VOTERS ||
	    n_nodes >= h->expect)
		return false;
	text_printf(details,
		    "only %" PRIu32 " of %" PRIu32 " expected nodes vote",
		    h->n_voters, h->expect);
	return true;
}

/* ---- Tests of the work ---- */

static bool has_parked_keys(const struct health *h, struct text *details)
{
	if (h->n_parked == 0)
		return false;
	text_add(details, h->parked_queues.base, h->parked_queues.len);
	if (h->n_parked_queues > QUEUES_NAMED)
		text_printf(details, " and %zu more",
			    h->n_parked_queues - QUEUES_NAMED);
	begin_clause(details);
	text_printf(details, "%" PRIu64 " parked", h->n_parked);
	return true;
}

static bool has_failed_once(const struct health *h, struct text *details)
{
	if (h->n_once_failed == 0)
		return false;
	begin_clause(details);
	text_printf(details, "%" PRIu64 " of once failed", h->n_once_failed);
	return true;
}

/* ---- The table ---- */

/* A test compares this table with the one in ringfs-status(5). */
const struct health_row health_rows[HEALTH_N_CONDITIONS] = {
	[HEALTH_ISOLATED] =
		{"isolated", HEALTH_CRITICAL, HEALTH_OF_NODE, NULL, is_isolated,
		 "This node is read-only, usually because it has no quorum. "
		 "Check the network, and start the voters that are down."},
	[HEALTH_JOINING] = {"joining", HEALTH_DEGRADED, HEALTH_OF_NODE, NULL,
			    is_joining,
			    "This node waits for the keys, for a missing voter "
			    "to be replaced, or for the nodes that '--expect' "
			    "requires. Start those nodes."},
	[HEALTH_DRAINING] = {"draining", HEALTH_DEGRADED, HEALTH_OF_NODE, NULL,
			     is_draining,
			     "This node takes no new work. Run 'ringfs resume' "
			     "when it should."},
	[HEALTH_STOPPING] = {"stopping", HEALTH_DEGRADED, HEALTH_OF_NODE, NULL,
			     is_stopping,
			     "This node is stopping, or leaving the cluster. "
			     "Wait until it has exited."},
	[HEALTH_NOT_WRITABLE] =
		{"not_writable", HEALTH_CRITICAL, HEALTH_OF_NODE, NULL,
		 is_not_writable,
		 "This node refuses all new keys; 'status/reason' says why. If "
		 "a disk or the memory is full, make room. If a disk has "
		 "failed, save the keys with 'ringfs backup --stale FILE' "
		 "unless other nodes have them; then repair the disk and "
		 "restart the node."},
	[HEALTH_MEMBER_DOWN] =
		{"member_down", HEALTH_DEGRADED, HEALTH_OF_CLUSTER, NULL,
		 has_member_down,
		 "A member is suspect or dead. Start it, replace it, or run "
		 "'ringfs forget NAME'."},
	[HEALTH_MEMBER_UNREACHABLE] =
		{"member_unreachable", HEALTH_DEGRADED, HEALTH_OF_CLUSTER, NULL,
		 has_member_unreachable,
		 "A member does not answer by UDP, or not by TCP. Open the "
		 "firewall for both."},
	[HEALTH_MEMBER_STALLED] =
		{"member_stalled", HEALTH_DEGRADED, HEALTH_OF_CLUSTER,
		 "voter_reason", has_member_stalled,
		 "A node cannot store the log, or has damaged files. Repair "
		 "its disk or network. After a disk error, follow 'ringfs "
		 "status' on that node."},
	[HEALTH_MEMBER_FLAPPING] = {"member_flapping", HEALTH_WARNING,
				    HEALTH_OF_CLUSTER, NULL,
				    has_member_flapping,
				    "A node keeps crashing, so the others get "
				    "its work. Look for the cause in its log."},
	[HEALTH_REPLICAS_DIVERGED] =
		{"replicas_diverged", HEALTH_DEGRADED, HEALTH_OF_CLUSTER,
		 "replica_reason", NULL,
		 "The states of some nodes differ. Stop the named nodes, run "
		 "'ringfs repair --state DIR' there, and start them again."},
	[HEALTH_NO_FAILOVER] =
		{"no_failover", HEALTH_DEGRADED, HEALTH_OF_CLUSTER,
		 "voter_reason", has_no_failover,
		 "The failure or restart of one more voter stops the ring. "
		 "Start or repair the other voters, or replace them."},
	[HEALTH_TOO_FEW_VOTERS] =
		{"too_few_voters", HEALTH_WARNING, HEALTH_OF_CLUSTER, NULL,
		 has_too_few_voters,
		 "Fewer than three nodes vote, so there is no failover. Add a "
		 "node, or lower '--expect'."},
	[HEALTH_ZONE_CRITICAL] = {"zone_critical", HEALTH_WARNING,
				  HEALTH_OF_CLUSTER, "voter_reason", NULL,
				  "The loss of one zone would stop the ring. "
				  "Run nodes in at least three zones."},
	[HEALTH_CLOCK_SKEW] = {"clock_skew", HEALTH_WARNING, HEALTH_OF_CLUSTER,
			       "clock_reason", NULL,
			       "The clocks of two nodes differ by two seconds "
			       "or more. Synchronize them."},
	[HEALTH_DISK_FULL] = {"disk_full", HEALTH_DEGRADED, HEALTH_OF_CLUSTER,
			      "disk_reason", has_full_disk,
			      "The disk of a member is full. Free some space "
			      "for its state directory."},
	[HEALTH_DISK_LOW] =
		{"disk_low", HEALTH_WARNING, HEALTH_OF_CLUSTER, "disk_reason",
		 NULL,
		 "The disk of a member is too full to keep the output of jobs. "
		 "Free some space for its state directory."},
	[HEALTH_FOREIGN_CLUSTER] =
		{"foreign_cluster", HEALTH_WARNING, HEALTH_OF_NODE,
		 "foreign_reason", NULL,
		 "Another cluster treats this node as its member. Run 'ringfs "
		 "forget NAME' there, or make this node join it."},
	[HEALTH_JOIN_OUTDATED] =
		{"join_outdated", HEALTH_WARNING, HEALTH_OF_NODE,
		 "bootstrap_reason", NULL,
		 "With this '--join' list, '--new' could create a second "
		 "cluster. Update the list, or remove '--new'."},
	[HEALTH_NO_EVENTS] =
		{"no_events", HEALTH_WARNING, HEALTH_OF_NODE, "events_reason",
		 NULL,
		 "This node cannot send inotify events. Look for the cause in "
		 "'status/log'. Remove it, or restart the daemon."},
	[HEALTH_CANNOT_RESTART] =
		{"cannot_restart", HEALTH_WARNING, HEALTH_OF_NODE,
		 "restart_reason", NULL,
		 "This node could not start again, or has refused an upgrade; "
		 "'status/log' says why. Correct the key file or the "
		 "configuration before you stop it. After correcting a command "
		 "line, restart it. After a refusal, run 'ringfs upgrade' "
		 "again."},
	[HEALTH_KEYS_UNATTENDED] =
		{"keys_unattended", HEALTH_WARNING, HEALTH_OF_NODE,
		 "unattended_reason", NULL,
		 "A key in this node's 'owned/' has no worker or lock, and has "
		 "not been written or touched for a long time. If its program "
		 "has died, run 'mv owned/KEY recover/' in the mount or the "
		 "queue's directory; '--recover-after' does that "
		 "automatically. If keys are kept on purpose, run 'ringfs "
		 "queue QUEUE unattended=none', or set a longer time. For the "
		 "top level, QUEUE is '/'."},
	[HEALTH_MEMORY_FULL] =
		{"memory_full", HEALTH_WARNING, HEALTH_OF_CLUSTER,
		 "memory_reason", NULL,
		 "Keys have reached a quota or the memory limit, or will reach "
		 "the limit within a week. Finish or remove keys; for a quota, "
		 "those of the named users. Or raise the limit, which also "
		 "raises the quotas."},
	[HEALTH_KEYS_STUCK] =
		{"keys_stuck", HEALTH_WARNING, HEALTH_OF_WORK, "worker_reason",
		 NULL,
		 "Keys lack workers, cannot start, stay in 'release/', or keep "
		 "failing. Start or repair the workers. After repairing a node "
		 "on which keys fail, run 'ringfs drain && ringfs resume' "
		 "there. 'ringfs show -Q QUEUE KEY' says what a key waits for. "
		 "If a key stays in 'release/', end the program that holds it. "
		 "If a cancelled key still stays, run "
		 "'ringfs finish -Q QUEUE --force KEY'. "
		 "At the top level, omit '-Q QUEUE'."},
	[HEALTH_KEYS_OVERDUE] =
		{"keys_overdue", HEALTH_WARNING, HEALTH_OF_WORK, "age_reason",
		 NULL,
		 "A key has been unfinished for longer than the policy "
		 "'max_age' allows. Add workers, or repair or finish the job."},
	[HEALTH_CRON_OVERDUE] =
		{"cron_overdue", HEALTH_WARNING, HEALTH_OF_WORK, "cron_reason",
		 NULL,
		 "A periodic job hangs, or has missed a run. End a run that "
		 "hangs. Otherwise check the crontab, allow for its pauses "
		 "with 'once --patience TIME', or run 'ringfs history -Q "
		 "QUEUE --retire NAME'. At the top level, omit '-Q QUEUE'."},
	[HEALTH_KEYS_PARKED] =
		{"keys_parked", HEALTH_WARNING, HEALTH_OF_WORK, NULL,
		 has_parked_keys,
		 "Keys in 'parked/' have failed; 'ringfs top' names the "
		 "latest, and 'ringfs show -Q QUEUE KEY' says why. "
		 "Run 'ringfs retry -Q QUEUE KEY', or give up with "
		 "'ringfs finish -Q QUEUE --force KEY'. At the top level, "
		 "omit '-Q QUEUE'."},
	[HEALTH_ONCE_FAILED] =
		{"once_failed", HEALTH_WARNING, HEALTH_OF_WORK, "cron_reason",
		 has_failed_once,
		 "A command of 'ringfs once' has failed, and has not been "
		 "retried "
		 "yet. If that lasts, run it again, or give it up."},
	[HEALTH_SERVICE_FAILING] =
		{"service_failing", HEALTH_WARNING, HEALTH_OF_WORK,
		 "service_reason", NULL,
		 "The command of 'ringfs lead' keeps failing. Look for the "
		 "cause in the service's own log, and repair it."},
};

const struct health_row *health_find(const char *name)
{
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		if (str_equal(health_rows[i].name, name))
			return &health_rows[i];
	return NULL;
}

const char *health_severity_name(enum health_severity severity)
{
	static const char *const names[] = {"warning", "degraded", "critical"};

	return names[severity];
}

const char *health_scope_name(enum health_scope scope)
{
	static const char *const names[] = {"node", "cluster", "work"};

	return names[scope];
}

/* ---- Evaluation ---- */

void health_add_member(struct health *h, const char *name,
		       struct health_member member)
{
	member.name = xstrdup(name);
	h->members = xgrown(h->members, h->n_members, &h->cap_members,
			    sizeof(*h->members));
	h->members[h->n_members++] = member;
}

void health_add_parked_queue(struct health *h, const char *name)
{
	if (h->n_parked_queues++ < QUEUES_NAMED)
		text_printf(&h->parked_queues, "%s%s",
			    h->n_parked_queues == 1 ? "keys are parked in "
						    : ", ",
			    name);
}

void health_evaluate(struct health *h)
{
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		const struct health_row *row = &health_rows[i];
		struct text details = {0};

		text_add(&details, h->reasons[i].base, h->reasons[i].len);
		if ((row->test != NULL && row->test(h, &details)) ||
		    h->reasons[i].len > 0) {
			text_add(&details, "", 1);
			h->details[i] = details.base;
		} else {
			text_finish(&details);
		}
	}
}

void health_finish(struct health *h)
{
	for (size_t i = 0; i < h->n_members; i++)
		free(h->members[i].name);
	free(h->members);
	text_finish(&h->parked_queues);
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		text_finish(&h->reasons[i]);
		free(h->details[i]);
	}
}

const char *health_word(const struct health *h)
{
	if (h->details[HEALTH_ISOLATED] != NULL)
		return "isolated";
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		if (h->details[i] != NULL &&
		    health_rows[i].severity > HEALTH_WARNING)
			return "degraded";
	return "ok";
}

void health_put_field(const struct health *h, const char *field,
		      struct text *out)
{
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		if (h->reasons[i].len == 0 ||
		    !str_equal(health_rows[i].field, field))
			continue;
		begin_clause(out);
		text_add(out, h->reasons[i].base, h->reasons[i].len);
	}
}
