/* SPDX-License-Identifier: MIT */
/* Lets an on-access virus scanner open a file that is gone.
 *
 * fanotify(7) opens the inode of an event when the scanner reads that event,
 * which can be at any later time. If the open fails, so does the read, and ClamAV
 * exits. An open(2) that loses a race with a removal must still fail. Its OPEN
 * request looks the same as the scanner's, so the caller is inspected. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "fs/fuse/requests.h"
#include "fs/callers/proc.h"
#include "fs/callers/inspector.h"

#define SYSTEM_CALL_MS 2000 /* longest wait for a preempted caller to sleep */

struct failed_open {
	int error;
	pid_t tid;
	bool is_scanner;
};

/* Check whether the first argument of the caller's system call is a fanotify
 * descriptor. Thread: a helper. */
static void detect_scanner(void *facts, size_t size)
{
	struct failed_open *o = facts;
	char text[64], link[32];

	(void)size;
	if (proc_system_call(o->tid, SYSTEM_CALL_MS, text, sizeof(text)) < 0)
		return;
	(void)snprintf(link, sizeof(link), "fd/%d",
		       (int)proc_argument(text, 1));
	proc_readlink(o->tid, link, text, sizeof(text));
	o->is_scanner = strcmp(text, "anon_inode:[fanotify]") == 0;
}

static void on_inspected(struct held *h, const void *facts)
{
	const struct failed_open *o = facts;

	if (o->is_scanner)
		announce_open_empty(h->req, 0, O_RDONLY);
	else
		caller_reply_error(h->req, o->error);
	held_release(h);
}

void scanner_open_or_fail(struct call *c, int error)
{
	const struct failed_open o = {.error = error, .tid = c->pid};

	if (error == ENOENT || error == ESTALE)
		inspector_ask(call_detach(c), &o, sizeof(o), detect_scanner,
			      on_inspected);
	else
		fuse_reply_err(c->req, error);
}
