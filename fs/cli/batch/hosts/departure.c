/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/departure.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/hosts/instance.h"
#include "fs/cli/batch/hosts/net.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/cli/nodes.h"
#include "fs/cli/verb.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"
#include "gossip/inquiry.h"

#define WAIT_MS 1000

/* Add a member's address, IPv4:PORT or [IPv6]:PORT, to a struct probe. */
static void add_target(void *data, const char *address)
{
	struct probe *p = data;
	const char *colon = strrchr(address, ':');
	const ptrdiff_t bracket = address[0] == '[';

	if (colon == NULL || p->n == PROBES_MAX)
		return;
	struct probe_target *t = &p->at[p->n++];

	t->port = (unsigned)strtoul(colon + 1, NULL, 10);
	t->addresses.n = 1;
	snprintf(t->addresses.at[0], ADDRESS_SIZE, "%.*s",
		 (int)(colon - address - 2 * bracket), address + bracket);
}

/* Return whether none of the members that a stopped node knows accepts a
 * connection. If so, starting the node would only end in a timeout. */
static bool are_others_down(const char *dir)
{
	struct probe p = {0};

	gossip_known_members(workdir_path(dir, "state"), add_target, &p);
	net_probe(&p);
	for (unsigned i = 0; i < p.n; i++)
		if (p.at[i].addresses.n > 0)
			return false;
	return p.n > 0 && p.n < PROBES_MAX;
}

/* Returns an error message, which may point into errors, or NULL. */
static const char *start_node(const struct departure *d, struct text *errors)
{
	static const struct instance_config config = {.is_restart = true};
	const char *error = instance_prepare(d->dir, false, 0);
	int ends[2];

	if (error != NULL)
		return error;
	if (pipe2(ends, O_CLOEXEC) < 0)
		return strerror(errno);
	pid_t starter = instance_start(d->dir, &config, ends[1]);

	close(ends[1]);
	while (poll(&(struct pollfd){ends[0], POLLIN, 0}, 1, WAIT_MS) == 0)
		d->on_wait(d->data);
	return workdir_wait_child(starter, ends[0], errors) == EX_OK
		       ? NULL
		       : workdir_last_line(errors);
}

/* Say why `ringfs leave` has failed. After a timeout, or on the leader of an
 * election, its message advises its own --force, which is not that of `down`. */
static void explain_refusal(const char *dir, int status, const char *message,
			    struct text *why)
{
	json_t *document = instance_status(dir);
	const json_t *lead =
		json_array_get(json_object_get(document, "leads"), 0);
	const char *reason = nodes_word(document, "reason");

	text_puts(why, "its node cannot leave the ring");
	if (status == CLI_LATE)
		text_printf(why,
			    ", because no majority of the voters has confirmed "
			    "that (status: %s); try again when the other "
			    "voters answer ('ringfs up' starts stopped ones)",
			    reason[0] != '\0' ? reason : "unknown");
	else if (lead != NULL)
		text_printf(why, ", because it leads '%s'; end that first",
			    nodes_word(lead, "name"));
	else
		text_printf(why, ": %s; 'ringfs up' starts stopped hosts",
			    message);
	text_puts(why, "; to delete the whole ring, name all its hosts");
	json_decref(document);
}

static bool run_leave(const char *dir, struct text *why)
{
	struct text refusal = {0};
	int status =
		workdir_run((const char *[]){"ringfs", "leave", "-m",
					     workdir_path(dir, "mnt"), NULL},
			    &refusal);

	if (status != EX_OK)
		explain_refusal(dir, status, workdir_last_line(&refusal), why);
	text_finish(&refusal);
	return status == EX_OK;
}

/* The other hosts need not have ringfs in their PATH, but the commands of `map` do. */
static void advise_forgetting(const char *dir, const char *error,
			      struct text *why)
{
	struct node_facts node;

	instance_inspect(dir, &node, NULL);
	text_puts(why, "its node cannot start to leave the ring; with another "
		       "HOST of the ring, run 'ringfs map -S HOST --workdir / "
		       "ringfs forget ::: ");
	quote_argument(why, node.name);
	text_printf(why, "', and delete %s; 'ringfs mount' says: %s", dir,
		    error);
}

static bool start_and_leave(const struct departure *d, struct text *why)
{
	struct text errors = {0};
	const char *error = start_node(d, &errors);
	const bool has_left = error == NULL && run_leave(d->dir, why);

	if (error != NULL)
		advise_forgetting(d->dir, error, why);
	if (!has_left)
		instance_stop(d->dir, STOP_ORDERLY);
	text_finish(&errors);
	return has_left;
}

bool departure_leave(const struct departure *d, struct text *why)
{
	if (instance_pid(d->dir) != 0)
		return run_leave(d->dir, why);
	if (!are_others_down(d->dir))
		return start_and_leave(d, why);
	text_puts(why, "its node cannot leave the ring, because no other "
		       "member answers; start the other hosts with 'ringfs "
		       "up'; to delete the whole ring, name all its hosts, "
		       "even unreachable ones");
	return false;
}
