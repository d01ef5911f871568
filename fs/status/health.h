/* SPDX-License-Identifier: MIT */
/* The table of health conditions, which every report of health is made from.
 *
 * A condition is active while redundancy is reduced or work needs a person, and
 * it must end by itself when the cluster has healed. The daemon evaluates the
 * table on its own facts (conditions.c). No I/O, and no clock. */
#ifndef FS_STATUS_HEALTH_H
#define FS_STATUS_HEALTH_H

#include <stdint.h>

#include "gossip/base/text.h"

/* The rows, in the order in which they are shown. */
enum health_condition {
	HEALTH_ISOLATED,
	HEALTH_JOINING,
	HEALTH_DRAINING,
	HEALTH_STOPPING,
	HEALTH_NOT_WRITABLE,
	HEALTH_MEMBER_DOWN,
	HEALTH_MEMBER_UNREACHABLE,
	HEALTH_MEMBER_STALLED,
	HEALTH_MEMBER_FLAPPING,
	HEALTH_REPLICAS_DIVERGED,
	HEALTH_NO_FAILOVER,
	HEALTH_TOO_FEW_VOTERS,
	HEALTH_ZONE_CRITICAL,
	HEALTH_CLOCK_SKEW,
	HEALTH_DISK_FULL,
	HEALTH_DISK_LOW,
	HEALTH_FOREIGN_CLUSTER,
	HEALTH_JOIN_OUTDATED,
	HEALTH_NO_EVENTS,
	HEALTH_CANNOT_RESTART,
	HEALTH_KEYS_UNATTENDED,
	HEALTH_MEMORY_FULL,
	HEALTH_KEYS_STUCK,
	HEALTH_KEYS_OVERDUE,
	HEALTH_CRON_OVERDUE,
	HEALTH_KEYS_PARKED,
	HEALTH_ONCE_FAILED,
	HEALTH_SERVICE_FAILING,
	HEALTH_N_CONDITIONS
};

/* New conditions are warnings, because the others change the first word and the
 * exit status of plain `ringfs status`. A condition is critical if the node refuses
 * all new work, and nobody has asked for that. */
enum health_severity {
	HEALTH_WARNING,
	HEALTH_DEGRADED,
	HEALTH_CRITICAL
};

enum health_scope {
	HEALTH_OF_NODE,
	HEALTH_OF_CLUSTER,
	HEALTH_OF_WORK /* known only after a scan of the queues */
};

struct health_member {
	char *name;	  /* printable */
	const char *word; /* from word_of_member(); borrowed */
	bool is_client, is_stalled, is_flapping, is_disk_full;
};

/* Start from {0}, fill in the facts, and call health_evaluate(). */
struct health {
	const char *state; /* the word of status/state; borrowed */
	bool refuses_work; /* this node accepts no claim, for whatever reason */
	bool is_store_full; /* the disk of its store; the log may have room */
	uint32_t n_voters, expect;
	uint32_t n_tolerated; /* UINT32_MAX: not known */
	uint64_t n_parked, n_once_failed;
	struct health_member *members; /* see health_add_member() */
	size_t n_members, cap_members;
	struct text parked_queues; /* see health_add_parked_queue() */
	size_t n_parked_queues;
	/* Sentences about what is wrong. Each one activates its condition. */
	struct text reasons[HEALTH_N_CONDITIONS];

	/* The result: which members, queues or jobs an active condition is
	 * about, or "". NULL for the other conditions. */
	char *details[HEALTH_N_CONDITIONS];
};

struct health_row {
	const char *name; /* never changes */
	enum health_severity severity;
	enum health_scope scope;
	/* The field of status/json that shows this condition's entry in
	 * health.reasons, or NULL. Conditions may share a field. Exactly one
	 * row per field must have a NULL test, because those rows are used to
	 * list the fields. */
	const char *field;
	/* Return whether the condition is active, and add its details. NULL if
	 * only a reason activates it. */
	bool (*test)(const struct health *h, struct text *details);
	const char *message; /* what it means, and the remedy */
};

extern const struct health_row health_rows[HEALTH_N_CONDITIONS];

/* Add a member, or a queue that has parked keys. name is copied. */
void health_add_member(struct health *h, const char *name,
		       struct health_member member);
void health_add_parked_queue(struct health *h, const char *name);

void health_evaluate(struct health *h);
void health_finish(struct health *h);

/* Return "ok", "degraded" or "isolated". */
const char *health_word(const struct health *h);

/* Append to out the reasons of all rows with this status/json field. */
void health_put_field(const struct health *h, const char *field,
		      struct text *out);

/* Return the row with this name, or NULL. */
const struct health_row *health_find(const char *name);
const char *health_severity_name(enum health_severity severity);
const char *health_scope_name(enum health_scope scope);

#endif
