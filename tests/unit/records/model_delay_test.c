/* SPDX-License-Identifier: MIT */
/* Values that wait before they are sent, and the versions that commits name (S11).
 * Node 0 writes, and node 1 reads. */
#include <errno.h>

#include "tests/unit/records/scuttlebutt_rig.h"

static struct rig r;
static uint32_t now_ms;

static struct model *writer(void)
{
	return r.node[0].model;
}

/* Let time pass, and tell what may be told then, as gossip/values.c does. */
static void tell_after(uint32_t ms)
{
	uint32_t due_ms = 0;

	model_put_off(writer(), now_ms, &due_ms);
	now_ms += ms;
	uint64_t version = model_put_off(writer(), now_ms, &due_ms);

	sb_tell(r.node[0].sb[0], version);
	touch(&r, 0);
}

static void spread_after(uint32_t ms)
{
	tell_after(ms);
	rig_run(&r, 200);
}

static bool has_arrived(struct values_version version)
{
	struct gossip_id id = rig_id(0);

	return sb_want(r.node[1].sb[0], r.now_us, &id, version.life,
		       version.number);
}

static void begin(void)
{
	rig_init(&r, 7, 3);
	r.config.is_held = true;
	start_all(&r);
	set(&r, 0, "k", "old");
	spread_after(0);
	check_value(&r, 1, "k", "old");
}

static void end(const char *what)
{
	sb_check(r.node[0].sb[0]);
	spread_after(6000);
	check_settles(&r, 10000);
	rig_finish(&r);
	ok("%s", what);
}

static void test_dot_names(void)
{
	begin();
	check_int(set(&r, 0, ".", "x"), -EINVAL);
	check_int(set(&r, 0, "..", "x"), -EINVAL);
	check_int(set(&r, 0, ".a/b", "x"), -EINVAL);
	set(&r, 0, ".env", "one");
	set(&r, 0, ".tmp", "x");
	set(&r, 0, "k", "new");
	struct values_version named = model_name_version(writer(), now_ms);

	spread_after(3000);
	check(has_arrived(named), "a name with a dot delays another value");
	set(&r, 0, ".env", "two");
	del(&r, 0, ".tmp");
	check_int(stats(&r, 0, 0).n_tombs, 0);
	spread_after(1900);
	check_value(&r, 1, ".env", "");
	spread_after(200);
	check_value(&r, 1, ".env", "two");
	set(&r, 0, ".env", "three");
	spread_after(0);
	check_value(&r, 1, ".env", "three");
	end("a new name with a dot waits for 5 s, however often it changes");
}

static void test_no_news(void)
{
	begin();
	struct values_version named = model_name_version(writer(), now_ms);

	set(&r, 0, "k", "old");
	set(&r, 0, ".tmp", "x");
	set(&r, 1, "theirs", "x");
	sb_tell(r.node[1].sb[0], UINT64_MAX);
	touch(&r, 1);
	rig_run(&r, 200);
	check(!values_version_is_newer(model_name_version(writer(), now_ms),
				       named),
	      "a new version");
	end("without a new value, the named version stays");
}

static void test_overwritten(void)
{
	begin();
	set(&r, 0, "k", "named");
	struct values_version named = model_name_version(writer(), now_ms);

	tell_after(0);
	set(&r, 0, "k", "untold");
	rig_run(&r, 200);
	check(has_arrived(named), "it is missing");
	check_value(&r, 1, "k", "named");
	end("a named value arrives although it is overwritten before it is "
	    "sent");
}

static void on_change(void *data, const struct model_view *view)
{
	const struct model_view *old = view->removed_early;

	if (old != NULL)
		memcpy(data, old->value, old->value_len);
}

/* Return the value that another member would keep for a grace period, if it got the
 * records of node 0 in the order in which they were written. */
static const char *value_in_grace(const struct sb_record *value)
{
	static char kept[8];
	const struct sb_self self = {.id = rig_id(3), .boot = 1, .seed = 1};
	const struct sb_source *own = sb_own(r.node[0].sb[0]);
	struct model *m = model_create(&r.config, &self, on_change, kept);
	const struct sb_record *records[] = {value, own->last};
	struct sb_kept at = {.id = own->id, .life = own->life, .max = own->max};

	memset(kept, 0, sizeof(kept));
	sb_load_source(model_sb(m), &at);
	for (size_t i = 0; i < 2; i++) {
		at.version = records[i]->version;
		at.is_tomb = records[i]->is_tomb;
		at.body = records[i]->body;
		at.len = records[i]->len;
		sb_load_record(model_sb(m), &at);
	}
	model_destroy(m);
	return kept;
}

/* Return the record of k on node 1, which stays until the removal is told. */
static const struct sb_record *record_of_reader(void)
{
	struct model_view view;

	check(model_get(r.node[1].model, "k", 1, &view), "k is missing");
	return view.source->last;
}

static void test_removal(void)
{
	begin();
	set(&r, 0, "other", "x");
	del(&r, 0, "k");
	struct values_version named = model_name_version(writer(), now_ms);

	check(strcmp(value_in_grace(record_of_reader()), "old") == 0,
	      "it has no grace period");
	spread_after(0);
	check(has_arrived(named), "it is missing");
	check_value(&r, 1, "other", "x");
	check_value(&r, 1, "k", "");
	end("a named removal is told at once, and leaves its delay to the "
	    "receiver");
}

static void test_unnamed_removal(void)
{
	begin();
	del(&r, 0, "k");
	spread_after(400);
	check_value(&r, 1, "k", "old");
	now_ms += 200;
	model_name_version(writer(), now_ms);
	check(*value_in_grace(record_of_reader()) == '\0',
	      "it is delayed twice");
	spread_after(0);
	check_value(&r, 1, "k", "");
	end("any other removal is delayed only by its writer");
}

static void test_replacement(void)
{
	begin();
	set(&r, 0, ".env", "old");
	spread_after(5000);
	del(&r, 0, ".env");
	model_name_version(writer(), now_ms);
	spread_after(0);
	set(&r, 0, ".env", "new");
	check(model_is_awaited(writer()), "it waits like a new name");
	spread_after(0);
	check_value(&r, 1, ".env", "new");
	end("the value that follows a named removal is told at once, even with "
	    "a dot");
}

static void test_empty_source(void)
{
	begin();
	struct values_version named = model_name_version(writer(), now_ms);

	set(&r, 2, "k", "theirs");
	sb_tell(r.node[2].sb[0], UINT64_MAX);
	touch(&r, 2);
	rig_kill(&r, 1);
	rig_run(&r, 10000);
	for (unsigned i = 0; i < 3; i += 2) {
		rig_save(&r.node[i]);
		rig_kill(&r, i);
	}
	rig_start(&r, 0);
	rig_start(&r, 2);
	rig_disk_clear(&r.node[1].disk);
	rig_start(&r, 1);
	rig_run(&r, 10000);
	check(!has_arrived(named), "it has come unasked");
	sb_fetch(r.node[1].sb[0], r.now_us, NULL, &r.out);
	rig_carry(&r, 1, 0);
	rig_run(&r, 200);
	check(has_arrived(named), "it is missing");
	end("a new member can fetch a version whose values were all "
	    "overwritten");
}

int main(void)
{
	test_dot_names();
	test_no_news();
	test_overwritten();
	test_removal();
	test_unnamed_removal();
	test_replacement();
	test_empty_source();
	return 0;
}
