/* SPDX-License-Identifier: MIT */
#include "fs/cli/no_ring.h"

#include <limits.h>
#include <stdarg.h>
#include <stdio.h>

#include "fs/cli/cli.h"
#include "fs/daemon/mount/mounts.h"
#include "fs/daemon/mount/starting.h"
#include "fs/daemon/state/absent.h"
#include "gossip/base/util.h"

char *(*no_ring_standing_state)(void);

static char reason[4 * PATH_MAX] = "no daemon answers";

static const char *how_to_start(bool has_standing_node)
{
	if (has_standing_node || !service_is_inactive())
		return "start one with: ringfs up";
	return "set up /etc/ringfs.conf, and start the service with: systemctl "
	       "enable --now ringfs (or, for a ring of your own: ringfs up)";
}

/* If this machine already has a node, `ringfs up` would start a second cluster,
 * in which jobs run again. In that case, mention `up` only if an earlier `up`
 * has created a node for this user. */
void no_ring_say(const char *verb)
{
	const char *starting = starting_ask(SERVICE_MOUNT);
	const char *why = starting != NULL ? starting : service_why_no_ring();
	char *advice = why != NULL ? xstrdup(why) : absent_advice();
	char *standing = no_ring_standing_state != NULL
				 ? no_ring_standing_state()
				 : NULL;

	no_ring_explain(verb, "no ringfs is mounted; %s",
			advice != NULL ? advice
				       : how_to_start(standing != NULL));
	if (advice != NULL && standing != NULL)
		cli_say(verb, "you also have a node in a separate ring, which "
			      "'ringfs up' starts");
	free(standing);
	free(advice);
}

void no_ring_explain(const char *verb, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	vsnprintf(reason, sizeof(reason), format, args);
	va_end(args);
	cli_say(verb, "%s", reason);
}

const char *no_ring_reason(void)
{
	return reason;
}
