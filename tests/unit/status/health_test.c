/* SPDX-License-Identifier: MIT */
/* Each condition begins with its fault, ends without it, and ignores the nearest
 * ordinary case. All reports agree on that. */
#include "fs/status/health.h"

#include "fs/cli/conditions.h"
#include "fs/log/log.h"
#include "fs/status/health_log.h"
#include "tests/unit/status/facts_rig.h"

static struct facts f;
static struct health_log logged;

/* Three voters and a standby. */
static void make_healthy(void)
{
	free_facts(&f);
	f = make_facts(4);
	f.expect = 3;
	make_peers(&f);
	make_gossip(&f);
	for (size_t i = 0; i < f.n_peers; i++)
		f.peers[i].has_clock = true;
}

/* ---- Faults, and with is_fault = false the nearest ordinary cases ---- */

static void set_state(enum ring_health health, bool is_fault)
{
	f.status.health = is_fault ? health : RING_READY;
	f.peers[1].is_draining = true; /* another node's state does not count */
}

static void set_member(enum health_condition c, bool is_fault)
{
	struct peer *p = &f.peers[3];

	p->is_retired = !is_fault;
	p->state = c == HEALTH_MEMBER_DOWN || !is_fault ? MEMBER_DEAD
							: MEMBER_ALIVE;
	p->reach = c == HEALTH_MEMBER_UNREACHABLE ? PEER_UDP : PEER_NOT;
	p->stall =
		c == HEALTH_MEMBER_STALLED ? RING_STALL_HUNG : RING_STALL_NONE;
	p->is_flapping = c == HEALTH_MEMBER_FLAPPING;
}

static void set_cron(bool is_fault)
{
	f.crons = xcalloc(1, sizeof(*f.crons));
	f.n_crons = 1;
	f.crons[0] =
		(struct cron_facts){.name = "backup",
				    .queue = "",
				    .state = is_fault ? "missed" : "running",
				    .n_missed = is_fault,
				    .n_skipped = CRON_SKIPPED_WARN - 1};
}

static void set_once(bool is_fault)
{
	f.totals.running = 1;
	f.n_failures = f.status.n_once_failed = is_fault;
	f.failures[0] = (struct cron_failure){.name = "job", .queue = ""};
}

static void set_service(bool is_fault)
{
	f.services = xcalloc(1, sizeof(*f.services));
	f.n_services = 1;
	f.services[0] = (struct facts_service){
		.name = "web", .n_failures = 2 + is_fault, .status = 1};
}

static void set_overdue(bool is_fault)
{
	static struct overdue_keys keys = {.at = {{.item = "k", .age_s = 60}}};

	keys.n = is_fault;
	f.overdue = &keys;
}

static void put_refusal(struct text *out)
{
	text_puts(out, "an upgrade was refused");
}

static void set_unattended(bool is_fault)
{
	static const struct ring_queue top = {.id = RING_TOP, .name = ""};
	static union {
		struct ring_key key;
		char room[sizeof(struct ring_key) + 2];
	} idle;

	idle.key.name[0] = 'k';
	f.unattended[0] = (struct facts_idle_key){&idle.key, &top, 3600};
	f.n_unattended = is_fault;
}

static void set_memory(bool is_fault)
{
	static const struct ring_queue top = {.id = RING_TOP, .name = ""};

	f.memory.largest = &top;
	f.memory.is_full = is_fault;
}

static void set_case(enum health_condition c, bool is_fault)
{
	make_healthy();
	switch (c) {
	case HEALTH_ISOLATED:
		set_state(RING_ISOLATED, is_fault);
		f.status.n_tolerated = !is_fault;
		break;
	case HEALTH_JOINING:
		f.status.awaits_vote = is_fault;
		break;
	case HEALTH_DRAINING:
		set_state(RING_DRAINING, is_fault);
		break;
	case HEALTH_STOPPING:
		set_state(RING_STOPPING, is_fault);
		break;
	case HEALTH_NOT_WRITABLE:
		set_state(RING_FULL, is_fault);
		break;
	case HEALTH_MEMBER_DOWN:
	case HEALTH_MEMBER_UNREACHABLE:
	case HEALTH_MEMBER_STALLED:
	case HEALTH_MEMBER_FLAPPING:
		set_member(c, is_fault);
		break;
	case HEALTH_REPLICAS_DIVERGED:
		f.replicas =
			is_fault ? (struct ring_replicas){.n_diverged = 1,
							  .reason = "node1 "
								    "differs"}
				 : (struct ring_replicas){0};
		break;
	case HEALTH_NO_FAILOVER:
		f.expect = f.status.n_voters = is_fault ? 3 : 2;
		f.status.n_tolerated = 0;
		break;
	case HEALTH_TOO_FEW_VOTERS:
		f.status.n_voters = 2;
		f.status.n_tolerated = 0;
		(void)snprintf(f.peers[3].role, PEER_ROLE_SIZE, "%s",
			       is_fault ? "standby" : "client");
		break;
	case HEALTH_ZONE_CRITICAL:
		f.peers[1].zone[0] = 'a';
		f.status.critical_zone[0] = is_fault ? 'a' : '\0';
		break;
	case HEALTH_CLOCK_SKEW:
		f.peers[1].clock_ms = FACTS_SKEW_MS - !is_fault;
		break;
	case HEALTH_DISK_FULL:
		f.peers[1].disk = is_fault ? RING_DISK_FULL : RING_DISK_OK;
		break;
	case HEALTH_DISK_LOW:
		f.peers[1].disk = is_fault ? RING_DISK_LOW : RING_DISK_OK;
		break;
	case HEALTH_FOREIGN_CLUSTER: /* refused packets alone are ordinary */
		f.gossip.foreign[0] = is_fault ? 'x' : '\0';
		break;
	case HEALTH_JOIN_OUTDATED:
		f.gossip.is_list_silent = is_fault;
		break;
	case HEALTH_NO_EVENTS:
		f.herald.pid = 0; /* it is being replaced */
		f.herald.is_failing = is_fault;
		break;
	case HEALTH_CANNOT_RESTART:
		f.put_restart_reason = is_fault ? put_refusal : NULL;
		break;
	case HEALTH_KEYS_UNATTENDED:
		set_unattended(is_fault);
		break;
	case HEALTH_MEMORY_FULL:
		set_memory(is_fault);
		break;
	case HEALTH_KEYS_STUCK:
		f.top.unstaffed_s = ring_patience_s(0) + is_fault;
		break;
	case HEALTH_KEYS_OVERDUE:
		set_overdue(is_fault);
		break;
	case HEALTH_CRON_OVERDUE:
		set_cron(is_fault);
		break;
	case HEALTH_KEYS_PARKED:
		f.totals.delayed = 1;
		f.totals.parked = is_fault;
		break;
	case HEALTH_ONCE_FAILED:
		set_once(is_fault);
		break;
	case HEALTH_SERVICE_FAILING:
		set_service(is_fault);
		break;
	case HEALTH_N_CONDITIONS:
		break;
	}
}

/* ---- The reports ---- */

static json_t *document(void)
{
	char *text = render(&f, "json");
	json_t *parsed = json_loads(text, 0, NULL);

	check(parsed != NULL, "not JSON: %s", text);
	free(text);
	return parsed;
}

static void check_names(const json_t *d, const char *wanted)
{
	struct text names = {0};

	conditions_put_names(json_object_get(d, "conditions"), &names);
	text_add(&names, "", 1);
	check(strcmp(names.base, wanted) == 0, "'%s', want '%s'", names.base,
	      wanted);
	text_finish(&names);
}

static void check_documents(const char *wanted)
{
	json_t *d = document();

	check_names(d, wanted);
	json_decref(d);
}

static void check_file(const char *wanted)
{
	char *text = render(&f, "health");

	if (wanted[0] != '\0') {
		check(strcspn(text, "\n") + 1 == strlen(text),
		      "not one line: %s", text);
		text[strcspn(text, " ")] = '\0';
	}
	check(strcmp(text, wanted) == 0, "'%s', want '%s'", text, wanted);
	free(text);
}

static void check_reports(const char *wanted)
{
	char *metrics = render(&f, "metrics.prom");
	char *page = render(&f, "index.html");

	check_documents(wanted);
	check_file(wanted);
	for (size_t i = 0; i < HEALTH_N_CONDITIONS; i++) {
		const struct health_row *row = &health_rows[i];
		bool is_wanted = strcmp(row->name, wanted) == 0;
		char *sample = xasprintf(
			"\nringfs_condition{name=\"%s\",severity=\"%s\","
			"scope=\"%s\"} %d\n",
			row->name, health_severity_name(row->severity),
			health_scope_name(row->scope), is_wanted);
		char *title = xasprintf("<p><b class=bad>%s</b>", row->name);

		check(strstr(metrics, sample) != NULL, "no %s", sample);
		check((strstr(page, title) != NULL) == is_wanted, "%s", title);
		free(sample);
		free(title);
	}
	free(metrics);
	free(page);
}

static bool logs(unsigned needs, const char *name, const char *what)
{
	size_t before = 0, after = 0;

	free(log_tail(&before));
	health_log_update(&logged, &f, needs);
	char *tail = log_tail(&after);
	char *line = xasprintf("condition %s has %s", name, what);
	bool is_logged = memmem(tail + before, after - before, line,
				strlen(line)) != NULL;

	free(line);
	free(tail);
	return is_logged;
}

static void test_condition(enum health_condition c)
{
	const char *name = health_rows[c].name;
	bool is_quiet = c == HEALTH_STOPPING;
	bool is_of_work = health_rows[c].scope == HEALTH_OF_WORK;

	set_case(c, true);
	check_reports(name);
	check(logs(FACTS_HEALTH, name, "begun") != is_quiet, "%s begins", name);
	check(!logs(FACTS_HEALTH, name, ""), "%s is logged again", name);
	make_healthy();
	check_reports("");
	if (is_of_work)
		check(!logs(FACTS_MEMBERS, name, ""), "%s is not known", name);
	check(logs(is_of_work ? FACTS_HEALTH : FACTS_MEMBERS, name, "ended") !=
		      is_quiet,
	      "%s ends", name);
	set_case(c, false);
	check_reports("");
	ok("%s is reported when it begins and ends, but not in a similar "
	   "healthy state",
	   name);
}

static void test_start(void)
{
	set_case(HEALTH_JOINING, true);
	check(!logs(FACTS_HEALTH, "joining", ""), "joining is logged");
	set_case(HEALTH_ISOLATED, true);
	check(!logs(FACTS_HEALTH, "isolated", ""), "isolated is logged");
	make_healthy();
	check(!logs(FACTS_HEALTH, "isolated", ""), "its end is logged");
	ok("conditions are not logged before the node has started");
}

static void test_new_conditions(void)
{
	set_case(HEALTH_TOO_FEW_VOTERS, true);
	check(strcmp(word_of(&f), "ok") == 0, "%s", word_of(&f));
	set_case(HEALTH_MEMBER_FLAPPING, true);
	check(strcmp(word_of(&f), "ok") == 0, "%s", word_of(&f));
	ok("status still says ok with too_few_voters or member_flapping");

	set_case(HEALTH_TOO_FEW_VOTERS, false);
	f.expect = 4;
	check_documents("too_few_voters");
	f.expect = 3;
	f.peers[3].state = MEMBER_LEFT;
	check_documents("too_few_voters");
	for (f.expect = 0; f.expect < 3; f.expect++)
		check_documents("");
	ok("too_few_voters is raised unless --expect is low or met by clients");
}

static void test_refusals(void)
{
	set_case(HEALTH_JOINING, false);
	f.status.health = RING_JOINING;
	check_documents("joining, not_writable");
	f.status.health = RING_FAILED;
	f.status.is_shown = true;
	check_documents("not_writable");
	set_case(HEALTH_MEMORY_FULL, true);
	f.memory.is_exhausted = true;
	check_documents("not_writable, memory_full");
	check(strcmp(word_of(&f), "degraded") == 0, "%s", word_of(&f));
	ok("a node that refuses all new work is not_writable, but not "
	   "isolated");

	f.status.health = RING_DRAINING;
	check_documents("draining, memory_full");
	f.status.health = RING_STOPPING;
	check_documents("stopping, memory_full");
	make_healthy();
	f.status.is_low = true;
	check_documents("disk_full");
	ok("a drain, a stop and a full store beside a log with room are not "
	   "critical");
}

int main(void)
{
	test_start();
	for (enum health_condition c = 0; c < HEALTH_N_CONDITIONS; c++)
		test_condition(c);
	test_new_conditions();
	test_refusals();
	free_facts(&f);
	return 0;
}
