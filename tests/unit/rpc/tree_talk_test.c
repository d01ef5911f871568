/* SPDX-License-Identifier: MIT */
/* Requests through call/ and serve/ on one node. */
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

static struct rig *begin(void)
{
	struct rig *r = rig_create_ready();

	r->ring->status.is_shown = true;
	return r;
}

static uint64_t look_up(struct rig *r, const char *dir, const char *name)
{
	check_int(rig_lookup(r, FUSE_ROOT_ID, dir), 0);
	check_int(rig_lookup(r, r->entry.nodeid, name), 0);
	return r->entry.nodeid;
}

/* A caller that reads the answer later, as dd and Python do: a short write, and
 * then one for which there is no room beside it. */
static void test_short_then_long(void)
{
	static char bytes[200 << 10];
	struct rig *r = begin();

	check_int(rig_open(r, look_up(r, "serve", "put"), O_RDWR), RIG_WAITS);
	uint64_t serves = r->unique;
	uint64_t put = look_up(r, "call", "put");

	check_int(rig_lookup(r, put, "k"), 0);
	check_int(rig_open(r, r->entry.nodeid, O_RDWR), 0);
	struct rig_file asker = r->file;

	check_int(rig_pwrite(r, &asker, bytes, 60 << 10, 0), 0);
	check_int(rig_error(r, serves), RIG_WAITS); /* it may be all */
	check_int(rig_pwrite(r, &asker, bytes, sizeof(bytes), 0), 0);
	check_int(rig_error(r, serves), 0);
	struct rig_file handler = r->file;

	check_int(rig_pread(r, &handler, 128 << 10, 0), 0);
	check_int(r->len, 128 << 10);
	rig_close(r, &handler);
	rig_close(r, &asker);
	rig_destroy(r);
	ok("a request is sent when it gets long, whatever the size of its "
	   "writes");
}

int main(void)
{
	test_short_then_long();
	return 0;
}
