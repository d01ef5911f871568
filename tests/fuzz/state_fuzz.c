/* SPDX-License-Identifier: MIT */
/* libFuzzer on the small files of a state, one of them the input: identity,
 * boot, place, or the keys. By the first byte, too, the last line of it is the
 * right check of what is before. */
#include "fs/daemon/state/state_impl.h"
#include "gossip/seal/seal.h"
#include "tests/fuzz/files.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_keys(const char *text, size_t len)
{
	struct seal_key keys[SEAL_KEYS_MAX], again[SEAL_KEYS_MAX];
	char made[SEAL_FILE_MAX];
	size_t n, n_again;
	unsigned line;

	if (seal_file_parse(text, len, keys, &n, &line) != 0)
		return;
	len = seal_file_make(keys, n, made);
	must(seal_file_parse(made, len, again, &n_again, &line) == 0);
	must(n_again == n && memcmp(again, keys, n * sizeof(keys[0])) == 0);
}

/* A state that has lived, with names[i] as it is given. */
static void write_state(const char *name, const char *bytes, size_t len)
{
	static const char *const names[] = {"identity", "boot"};
	static const char *const good[] = {
		"format 1\ncluster 11111111111111111111111111111111\n"
		"node 22222222222222222222222222222222\n",
		"boot 4\n"};
	char text[FILE_MAX];

	files_clear();
	files_make_dir("wal");
	for (unsigned i = 0; i < 2; i++) {
		int n = snprintf(text, sizeof(text), "%s", good[i]);

		files_write(names[i], text, (size_t)scan_add_check(text, n));
	}
	files_write(name, bytes, len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const names[] = {"identity", "boot", "place"};
	static const struct state_wish wish = {.joins = true};
	char errmsg[RING_ERRMSG_SIZE] = "", text[2 * FILE_MAX];
	struct state s = {0};

	if (size < 1)
		return 0;
	if (files_dir[0] == '\0')
		files_begin();
	int what = data[0] % 4;
	if (what == 3) {
		read_keys((const char *)data + 1, size - 1);
		return 0;
	}
	size_t len = size - 1 < sizeof(text) ? size - 1 : sizeof(text);
	memcpy(text, data + 1, len);
	if (data[0] & 4 && len > 0 && len < FILE_MAX - 32)
		len = (size_t)scan_add_check(text, (int)len);
	write_state(names[what], text, len);
	int rc = state_open(files_dir, &wish, &s, errmsg);
	must((rc == 0) == (errmsg[0] == '\0'));
	if (rc == 0) {
		must(s.boot > 0 && (what != 1 || s.boot > 1));
		must(state_settle(&s, errmsg) == 0);
		state_close(&s);
	}
	return 0;
}
