/* SPDX-License-Identifier: MIT */
/* Which slots a pool uses, and how many keys it takes at first. */
#include "fs/cli/work/places.h"
#include "fs/cli/work/share.h"
#include "tests/unit/check.h"

#define KEY(n) ((uint64_t)(n) << 32)

static char zero[] = "0", one[] = "1";
static struct places *p;
static uint64_t now_ms;

static unsigned take(int key)
{
	places_step(p, now_ms += 1000);
	return places_take(p, KEY(key), now_ms);
}

static enum blame fail_in(unsigned slot, int key, struct blame_failure f)
{
	check_int(take(key), slot);
	f.now_ms = now_ms;
	enum blame blame = places_on_failure(p, slot, KEY(key), f);

	places_release(p, slot);
	return blame;
}

static void succeed(unsigned slot, int key)
{
	places_on_success(p, slot, KEY(key));
	places_release(p, slot);
}

static const struct blame_failure early = {0}, last = {.is_last = true},
				  only = {.is_last = true, .is_final = true},
				  item = {.is_last = true,
					  .is_final = true,
					  .is_final_item = true};

static void test_dead_value(void)
{
	bool is_barred = false;

	p = places_create(3, (char *[]){zero, one, one});
	check_int(take(100), 1);
	for (int key = 1; key <= 9; key++)
		check_int(fail_in(2, key, early), BLAME_KEY);
	check_int(places_n_blocked_slots(p), 0);
	check_int(fail_in(2, 1, last), BLAME_UNDECIDED);
	check_int(fail_in(2, 10, only), BLAME_KEY);
	succeed(1, 100);
	check_int(places_next_change(p, &is_barred), 0);
	succeed(take(1), 1);
	check(places_next_change(p, &is_barred) == 2 && is_barred, "proven");
	check_int(places_n_blocked_slots(p), 2);
	check_int(take(101), 1);
	check_int(fail_in(2, 2, early), BLAME_PLACE);
	check_int(take(2), 2);
	check_int(places_n_blocked_slots(p), 1);
	places_step(p, now_ms += BLAME_TRIAL_MS);
	check_int(places_n_blocked_slots(p), 0);
	places_destroy(p);
	ok("a slot value that is proven faulty is barred until a probe keeps "
	   "running");
}

static void test_bad_keys(void)
{
	p = places_create(2, (char *[]){zero, one});
	for (int key = 1; key <= 20; key++) {
		unsigned first = key > 3 && key <= 6 ? 2 : 1;

		check_int(fail_in(first, key, early), BLAME_KEY);
		check_int(fail_in(3 - first, key, last), BLAME_KEY);
		check_int(places_n_blocked_slots(p), 0);
	}
	places_destroy(p);
	p = places_create(2, NULL);
	for (int key = 1; key <= 20; key++)
		check_int(fail_in(1, key, last), BLAME_KEY);
	places_destroy(p);
	ok("keys that fail everywhere block no slot, and get no extra attempt");
}

/* Slot 1 is busy with key 0, and three items fail in slot 2. */
static void rest_second_slot(void)
{
	p = places_create(2, (char *[]){zero, one});
	check_int(take(0), 1);
	for (int key = 1; key <= BLAME_STRIKES; key++) {
		check_int(places_n_blocked_slots(p), 0);
		check_int(fail_in(2, key, item), BLAME_KEY);
	}
	check(places_is_resting(p, 2), "slot 2 does not rest");
}

static void test_rest(void)
{
	bool is_barred = false;

	rest_second_slot();
	check(places_next_change(p, &is_barred) == 2 && is_barred, "reported");
	for (int n = 1; n <= 16; n *= 4) {
		for (int i = 0; i < n; i++) {
			places_step(p, now_ms += 3600000);
			check_int(places_n_blocked_slots(p), 1);
			succeed(1, 0);
			check_int(take(0), 1);
		}
		if (n < 16)
			check_int(fail_in(2, 10 + n, item), BLAME_KEY);
	}
	succeed(take(9), 9);
	check_int(places_n_blocked_slots(p), 0);
	check_int(places_next_change(p, &is_barred), 0);
	places_destroy(p);
	ok("a resting slot gets an item after 1, 4 and 16 successes elsewhere");
}

static void test_rest_ends(void)
{
	rest_second_slot();
	places_release(p, 1);
	for (int key = 4; key <= 9; key++) {
		check_int(places_n_blocked_slots(p), key <= 6);
		fail_in(1, key, item);
	}
	places_destroy(p);
	ok("no slot rests if items fail in all of them");
}

static void test_share(void)
{
	struct share s = share_begin(3, 16, 0);

	check_int(share_limit(&s, 0), 0);
	share_on_counts(&s, 12, 0);
	check_int(share_limit(&s, 0), 4);
	share_on_counts(&s, 2, 2);
	check_int(share_limit(&s, SHARE_WAIT_MS - 1), 4);
	check(share_limit(&s, SHARE_WAIT_MS) == SHARE_ALL, "a host is late");
	share_on_counts(&s, 12, 3);
	check(share_limit(&s, 0) == SHARE_ALL, "all hosts have workers");
	s = share_begin(3, 16, 0);
	share_on_counts(&s, 48, 0);
	check(share_limit(&s, 0) == SHARE_ALL, "there is enough for all");
	s = share_begin(1, 16, 0);
	check(share_limit(&s, 0) == SHARE_ALL, "there is only one host");
	ok("a new pool limits its share of keys only while other hosts are "
	   "about to start");
}

int main(void)
{
	test_dead_value();
	test_bad_keys();
	test_rest();
	test_rest_ends();
	test_share();
	return 0;
}
