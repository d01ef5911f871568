/* SPDX-License-Identifier: MIT */
/* What needs a cluster: model/ and events/, with callers that wait for the disk
 * or for the other nodes, and the verbs of ctl about nodes. */
#include <sys/resource.h>

#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/fake_cluster.h"
#include "tests/unit/vfs/tree_rig.h"

enum {
	GRACE_MS = 45
};

static struct cluster cluster;
static uint64_t model, events; /* the directories */

static struct rig *begin(void)
{
	struct rig *r = rig_create_ready();

	cluster = (struct cluster){0};
	r->tree->cluster = &cluster;
	check_int(rig_lookup(r, FUSE_ROOT_ID, "model"), 0);
	model = r->entry.nodeid;
	check_int(rig_lookup(r, FUSE_ROOT_ID, "events"), 0);
	events = r->entry.nodeid;
	return r;
}

static void test_refused(void)
{
	struct rig *r = begin();

	cluster.gossip.refuse = -ENOSPC;
	check_int(rig_mknod(r, model, "k", S_IFREG | 0644), ENOSPC);
	check_int(rig_lookup(r, model, "k"), ENOENT);
	cluster.gossip.refuse = 0;
	check_int(rig_mknod(r, model, "k", S_IFREG | 0644), 0);
	check_int(rig_lookup(r, model, "k"), 0);
	rig_destroy(r);
	ok("a value that is refused leaves nothing");
}

/* Open the log, and write a line. Returns the unique of the write, which
 * waits. */
static uint64_t say(struct rig *r, struct rig_file *f)
{
	check_int(rig_lookup(r, events, "log"), 0);
	check_int(rig_open(r, r->entry.nodeid, O_WRONLY | O_APPEND), 0);
	*f = r->file;
	check_int(rig_pwrite(r, f, "line\n", 5, 0), RIG_WAITS);
	return r->unique;
}

static void test_signal(void)
{
	struct rig *r = begin();
	struct rig_file f;

	cluster.gossip.not_before_us = (r->boot_ms + 1000) * 1000;
	uint64_t unique = say(r, &f);

	rig_interrupt(r, unique);
	tree_flush(r->tree, r->boot_ms);
	check_int(rig_error(r, unique), 0);
	check_int(r->n_written, 5);
	rig_close(r, &f);

	cluster.gossip.ticket = 7;
	unique = say(r, &f);
	rig_interrupt(r, unique);
	tree_flush(r->tree, r->boot_ms);
	check_int(rig_error(r, unique), RIG_WAITS); /* for the disk */
	tree_on_kept(r->tree, 7, 0);
	tree_flush(r->tree, r->boot_ms);
	check_int(rig_error(r, unique), 0);
	rig_close(r, &f);

	unique = say(r, &f);
	tree_on_kept(r->tree, 7, -EIO);
	check_int(rig_error(r, unique), EIO);
	unique = (rig_pwrite(r, &f, "line\n", 5, 0), r->unique);
	rig_interrupt(r, unique);
	r->boot_ms += GRACE_MS;
	tree_flush(r->tree, r->boot_ms);
	check_int(rig_error(r, unique), ETIMEDOUT); /* killed */
	rig_close(r, &f);
	rig_destroy(r);
	ok("a signal ends the pause of a fast writer, whose lines count");
}

static void test_many_lines(void)
{
	static char lines[200000];
	struct rig *r = begin();
	struct rlimit stack;

	for (size_t i = 0; i < sizeof(lines); i++)
		lines[i] = "stay\n"[i % 5];
	check_int(getrlimit(RLIMIT_STACK, &stack), 0);
	stack.rlim_cur = 1 << 20;
	check_int(setrlimit(RLIMIT_STACK, &stack), 0);
	check_int(rig_open(r, r->dirs[CTL], O_WRONLY), 0);
	struct rig_file f = r->file;

	check_int(rig_pwrite(r, &f, lines, sizeof(lines), 0), 0);
	check_int(rig_pwrite(r, &f, "stay\nstay here\n", 15, 0), EINVAL);
	rig_close(r, &f);
	rig_destroy(r);
	ok("one write can contain any number of verbs about nodes");
}

int main(void)
{
	test_refused();
	test_signal();
	test_many_lines();
	return 0;
}
