/* SPDX-License-Identifier: MIT */
/* track: print the ring owner of a name whenever it changes. */
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/outage.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define LOOK_MS	  5000 /* look again, even without an event */
#define HOLDER_MS 400  /* the same in a queue, whose keys move without one */
#define CALM_MS	  100  /* between two looks, as status changes often */

/* Print the owner unless it is the one in last. 0 or a negative errno. */
static int look(const struct cli *c, struct text *last)
{
	struct text name = {0};
	/* Open the root for each look only: an open descriptor keeps the mount
	 * busy. */
	int fd = cli_open_dir(c->m.keys_dir);
	int rc = fd < 0 ? fd : cli_read_place(&c->m, fd, c->args[0], &name);

	if (fd >= 0)
		close(fd);
	if (rc == -ENOENT) { /* nobody owns it at the moment */
		text_puts(&name, "-");
		rc = 0;
	}
	if (rc == 0 && (name.len != last->len ||
			memcmp(name.base, last->base, name.len) != 0)) {
		cli_print_name(name.base, name.len);
		putchar('\n');
		fflush(stdout);
		text_finish(last);
		text_add(last, name.base, name.len);
	}
	text_finish(&name);
	return rc;
}

/* Wait until fd is readable, or it is time to look again. Returns false if
 * nobody reads our output any more: a pipe without a reader always reports
 * POLLERR, even if no event was asked for. */
static bool wait_change(int fd, int look_ms)
{
	struct pollfd p[] = {{.fd = fd, .events = POLLIN},
			     {.fd = STDOUT_FILENO}};
	char room[4096];

	poll(p, 2, look_ms);
	if (p[1].revents != 0)
		return false;
	poll(NULL, 0, CALM_MS);
	while (read(fd, room, sizeof(room)) > 0)
		continue;
	return true;
}

/* Follow the owner under one daemon. Returns a negative errno, or 0 if nobody reads our
 * output any more. */
static int follow(const struct cli *c, struct text *last)
{
	char *path = xasprintf("%s/status", c->m.dir);
	int fd = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	int rc = fd < 0 || inotify_add_watch(fd, path, IN_MODIFY) < 0
			 ? cli_mount_error(path, -errno)
			 : 0;

	while (rc == 0 && (rc = look(c, last)) == 0 && !ferror(stdout) &&
	       wait_change(fd, c->m.queue != NULL ? HOLDER_MS : LOOK_MS))
		continue;
	free(path);
	close(fd);
	return rc;
}

static int run(struct cli *c)
{
	struct text last = {0};
	int rc = 0, waited = 0;

	cli_mount_leave(&c->m);
	while (waited == 0 &&
	       outage_explains(c->m.dir, rc = follow(c, &last))) {
		struct outage o = outage_begin(c->verb, c->m.dir);

		cli_say(c->verb, OUTAGE_TEXT);
		waited = outage_wait(&o, OUTAGE_NEVER,
				     (struct pollfd){.fd = STDOUT_FILENO});
	}
	text_finish(&last);
	if (waited != 0)
		return waited == -EINTR ? EX_OK : EX_UNAVAILABLE;
	return rc < 0 ? cli_refused(c->verb, c->m.dir, rc, "") : EX_OK;
}

static uint64_t patience_ms(void)
{
	return OUTAGE_NEVER;
}

const struct cli_verb verb_track = {
	.name = "track",
	.summary = "follow changes of a key's ring owner",
	.usage = "[OPTION]... K",
	.about = "Print the ring owner of K, and print another line each time "
		 "the owner changes, until the command is interrupted. '-' "
		 "means that K has no ring owner. In a queue, print the node "
		 "that holds K. The command survives a restart of the daemon.",
	.status = "69 the ring was unmounted, or its daemon has not restarted",
	.examples = {"ringfs track user-17",
		     "ringfs track user-17 | while read -r node; do "
		     "connect \"$node\"; done",
		     "timeout 60 ringfs track -m /srv/ring order-42"},
	.ring = CLI_ANY_RING,
	.queue = CLI_QUEUE_EXISTS,
	.arguments = CLI_KEYS,
	.most = 1,
	.patience_ms = patience_ms,
	.run = run,
};
