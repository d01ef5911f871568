/* SPDX-License-Identifier: MIT */
#include "fs/cli/conditions.h"

#include <string.h>

#include "fs/cli/nodes.h"
#include "fs/status/health.h"
#include "gossip/base/util.h"

/* ---- Deriving conditions from an older daemon's status ---- */

static bool field_equals(const json_t *object, const char *name,
			 const char *word)
{
	return strcmp(nodes_word(object, name), word) == 0;
}

static struct health_member parse_member(const json_t *node)
{
	return (struct health_member){
		.word = nodes_state(node),
		.is_client = field_equals(node, "role", "client"),
		.is_stalled = json_object_get(node, "stalled") != NULL,
		.is_flapping = json_is_true(json_object_get(node, "flapping")),
		.is_disk_full = field_equals(node, "disk", "full")};
}

/* Daemons before 1.4.0 do not report how many failures they tolerate. */
static void read_quorum_and_totals(const json_t *document, struct health *h)
{
	const json_t *quorum = json_object_get(document, "quorum");
	const json_t *totals = json_object_get(document, "totals");

	h->n_voters = (uint32_t)nodes_number(quorum, "voters");
	h->expect = (uint32_t)nodes_number(quorum, "expect");
	h->n_tolerated = json_object_get(quorum, "tolerates") != NULL
				 ? (uint32_t)nodes_number(quorum, "tolerates")
				 : UINT32_MAX;
	h->n_parked = (uint64_t)nodes_number(totals != NULL ? totals : document,
					     "parked");
	h->n_once_failed = (uint64_t)nodes_number(document, "once_failed");
}

static void read_nodes_and_queues(const json_t *document, struct health *h)
{
	const json_t *item = NULL;
	size_t i = 0;

	json_array_foreach(json_object_get(document, "nodes"), i, item)
		health_add_member(h, nodes_word(item, "name"),
				  parse_member(item));
	json_array_foreach(json_object_get(document, "queues"), i, item)
	{
		if (nodes_number(item, "parked") > 0)
			health_add_parked_queue(h, nodes_word(item, "name"));
	}
}

static bool has_overdue_job(const json_t *document)
{
	const json_t *job = NULL;
	size_t i = 0;

	json_array_foreach(json_object_get(document, "cron"), i, job)
	{
		if (nodes_number(job, "missed") > 0 ||
		    field_equals(job, "state", "hangs"))
			return true;
	}
	return false;
}

static bool condition_holds(const struct health *h,
			    const struct health_row *row)
{
	struct text details = {0};
	bool passes = row->test != NULL && row->test(h, &details);

	text_finish(&details);
	return passes;
}

/* Several conditions share a status field such as voter_reason. Return the
 * condition that the field's text describes: the first of them whose test is
 * true, or else `untested`, which is the one without a test. */
static size_t condition_for_field(const json_t *document,
				  const struct health *h, const char *field,
				  size_t untested)
{
	if (untested == HEALTH_CRON_OVERDUE && has_overdue_job(document))
		return untested;
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++)
		if (health_rows[i].field != NULL &&
		    strcmp(health_rows[i].field, field) == 0 &&
		    condition_holds(h, &health_rows[i]))
			return i;
	return untested;
}

static void read_reasons(const json_t *document, struct health *h)
{
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		const struct health_row *row = &health_rows[i];

		if (row->field != NULL && row->test == NULL &&
		    json_object_get(document, row->field) != NULL)
			text_puts(&h->reasons[condition_for_field(
					  document, h, row->field, i)],
				  nodes_word(document, row->field));
	}
}

static json_t *active_conditions_json(const struct health *h)
{
	json_t *list = mem_check(json_array());

	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		const struct health_row *row = &health_rows[i];

		if (h->details[i] == NULL)
			continue;
		json_array_append_new(
			list,
			mem_check(json_pack(
				"{s:s, s:s, s:s, s:s, s:s}", "name", row->name,
				"severity", health_severity_name(row->severity),
				"scope", health_scope_name(row->scope),
				"message", row->message, "details",
				h->details[i])));
	}
	return list;
}

void conditions_derive(json_t *document)
{
	if (json_object_get(document, "conditions") != NULL)
		return;
	struct health h = {
		.state = nodes_is_starting(document)
				 ? "isolated"
				 : nodes_word(document, "state"),
		.is_writable =
			json_is_true(json_object_get(document, "writable")) &&
			!json_is_true(json_object_get(document, "disk_low"))};

	read_quorum_and_totals(document, &h);
	read_nodes_and_queues(document, &h);
	read_reasons(document, &h);
	health_evaluate(&h);
	json_object_set_new(document, "conditions", active_conditions_json(&h));
	json_object_set_new(document, "word",
			    json_string(nodes_has_given_up(document)
						? "down"
						: health_word(&h)));
	health_finish(&h);
}

/* ---- Summaries ---- */

void conditions_put_names(const json_t *conditions, struct text *out)
{
	const json_t *condition = NULL;
	size_t i = 0;

	json_array_foreach(conditions, i, condition) text_printf(
		out, "%s%s", i > 0 ? ", " : "", nodes_word(condition, "name"));
}

void conditions_put_details(const json_t *conditions, struct text *out)
{
	const json_t *condition = NULL;
	size_t i = 0;

	json_array_foreach(conditions, i, condition)
	{
		if (json_string_length(json_object_get(condition, "details")) >
		    0)
			text_printf(out, "; %s",
				    nodes_word(condition, "details"));
	}
}
