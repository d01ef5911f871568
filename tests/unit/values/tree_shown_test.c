/* SPDX-License-Identifier: MIT */
/* model/ and events/, on top of a fake of gossip's storage with one value and
 * one log. */
#include "fs/vfs/vfs.h"
#include "tests/unit/vfs/tree_rig.h"

#include "fs/cluster/cluster.h"
#include "tests/unit/values/fake_versions.h"

static char value[64];
static size_t value_len;
static bool is_set;
static struct gossip_log event_log;

/* ---- All functions of gossip.h that the tree calls ---- */

struct gossip *cluster_gossip(const struct cluster *c)
{
	(void)c;
	return NULL;
}

bool gossip_value_get(const struct gossip *c, const char *name,
		      struct gossip_value *out)
{
	(void)c;
	*out = (struct gossip_value){.name = name,
				     .name_len = strlen(name),
				     .bytes = value,
				     .len = value_len};
	return is_set && strcmp(name, "v") == 0;
}

bool gossip_value_next(const struct gossip *c, size_t *cursor,
		       struct gossip_value *out)
{
	return (*cursor)++ == 0 && gossip_value_get(c, "v", out);
}

int gossip_value_set(struct gossip *c, const char *name, const void *bytes,
		     size_t len, uint64_t *ticket)
{
	(void)c;
	check(strcmp(name, "v") == 0 && len <= sizeof(value), "%s", name);
	is_set = bytes != NULL;
	value_len = len;
	if (len > 0)
		memcpy(value, bytes, len);
	*ticket = 0;
	return 0;
}

bool gossip_value_room(const struct gossip *c)
{
	(void)c;
	return true;
}

void gossip_set_payer(struct gossip *c, uint32_t payer)
{
	(void)c;
	(void)payer;
}

bool gossip_value_fits(const struct gossip *c, const char *name, size_t len)
{
	(void)c;
	(void)name;
	(void)len;
	return true;
}

bool gossip_value_is_fair(const struct gossip *c, size_t len)
{
	(void)c;
	return len == 0;
}

bool gossip_log_find(const struct gossip *c, const char *topic, bool is_former,
		     struct gossip_log *out)
{
	(void)c;
	*out = event_log;
	return !is_former && event_log.topic != NULL &&
	       strcmp(event_log.topic, topic) == 0;
}

bool gossip_log_get(const struct gossip *c, uint64_t id, struct gossip_log *out)
{
	(void)c;
	*out = event_log;
	return event_log.id == id;
}

bool gossip_log_next(const struct gossip *c, size_t *cursor,
		     struct gossip_log *out)
{
	return (*cursor)++ == 0 && gossip_log_get(c, event_log.id, out);
}

void gossip_log_hold(struct gossip *c, uint64_t id, bool reads)
{
	(void)c;
	(void)reads;
	check_int(id, event_log.id);
}

void gossip_log_restore(struct gossip *c, const struct gossip_log *saved)
{
	gossip_log_hold(c, saved->id, true);
}

void gossip_log_release(struct gossip *c, uint64_t id, bool reads)
{
	gossip_log_hold(c, id, reads);
}

int gossip_topic_make(struct gossip *c, const char *topic, uint32_t retain)
{
	(void)c;
	(void)topic;
	(void)retain;
	return -EROFS;
}

int gossip_topic_forget(struct gossip *c, const char *topic)
{
	(void)c;
	(void)topic;
	event_log.topic = NULL; /* but it is held */
	return 0;
}

int gossip_event_add(struct gossip *c, const char *topic, const void *bytes,
		     size_t len, uint64_t *not_before_us)
{
	(void)c;
	(void)topic;
	(void)bytes;
	(void)len;
	(void)not_before_us;
	return -EROFS;
}

bool gossip_event_is_fair(const struct gossip *c, const char *topic, size_t len)
{
	(void)c;
	(void)topic;
	return len == 0;
}

uint64_t gossip_keep(struct gossip *c)
{
	(void)c;
	return 0;
}

/* ---- Tests ---- */

static struct rig *begin(void)
{
	static char cluster; /* not used by the fake */
	struct rig *r = rig_create_ready();

	r->tree->cluster = (struct cluster *)&cluster;
	memcpy(value, "text\n", 5);
	value_len = 5;
	is_set = true;
	tree_on_value(r->tree, "v");
	event_log = (struct gossip_log){
		.id = 7, .topic = "t", .text = "event\n", .len = 6};
	return r;
}

static uint64_t find(struct rig *r, const char *dir, const char *name)
{
	check_int(rig_lookup(r, FUSE_ROOT_ID, dir), 0);
	uint64_t parent = r->entry.nodeid;

	check_int(rig_lookup(r, parent, name), 0);
	return parent;
}

/* Remove an open file: fstat(2) must still work, and its content must be
 * readable. */
static void remove_open(struct rig *r, const char *dir, const char *name,
			const char *text)
{
	uint64_t parent = find(r, dir, name), ino = r->entry.nodeid;

	check_int(rig_open(r, ino, O_RDONLY), 0);
	struct rig_file f = r->file;

	check_int(rig_getattr(r, ino), 0);
	check_int(r->attr.nlink, 1);
	check_int(rig_unlink(r, parent, name), 0);
	check_int(rig_lookup(r, parent, name), ENOENT);
	check_int(rig_getattr(r, ino), 0);
	check_int(r->attr.nlink, 0);
	check_int(r->attr.size, strlen(text));
	check_int(rig_pread(r, &f, 100, 0), 0);
	check(r->len == strlen(text) && memcmp(r->bytes, text, r->len) == 0,
	      "%s/%s is read", dir, name);
	rig_close(r, &f);
}

static void test_removed(void)
{
	struct rig *r = begin();
	uint64_t ino;

	find(r, "model", "v");
	ino = r->entry.nodeid;
	remove_open(r, "model", "v", "text\n");
	check_int(rig_getattr(r, ino), ESTALE);
	remove_open(r, "events", "t", "event\n");
	rig_destroy(r);
	ok("a file that is removed while open keeps its size, and has no link");
}

static void mode_is(struct rig *r, uint32_t mode)
{
	find(r, "model", "v");
	check_int(r->attr.mode, S_IFREG | mode);
	find(r, "events", "t");
	check_int(r->attr.mode, S_IFREG | mode);
	find(r, "leaders", "e");
	check_int(r->attr.mode, S_IFREG | mode);
	check_int(rig_lookup(r, FUSE_ROOT_ID, "ctl"), 0);
	check_int(r->attr.mode, S_IFREG | mode);
}

/* The kernel allows writing only according to the mode. */
static void test_group(void)
{
	struct rig *r = begin();

	check_int(rig_lookup(r, FUSE_ROOT_ID, "leaders"), 0);
	check_int(rig_mknod(r, r->entry.nodeid, "e", S_IFREG | 0644), 0);
	mode_is(r, 0644);
	r->tree->write_mode = 0775;
	mode_is(r, 0664);
	rig_destroy(r);
	ok("a group may write values, events, elections and ctl");
}

int main(void)
{
	test_removed();
	test_group();
	return 0;
}
