/* SPDX-License-Identifier: MIT */
/* The text of a key file. An administrator may have passed it through editors
 * and mail, so any blanks may separate the words of a line, and a comment may
 * follow them. */
#include <assert.h>
#include <errno.h>
#include <stdio.h>

#include "gossip/base/textfile.h"
#include "gossip/seal/seal_impl.h"

#define PREFIX	    "ringfs-key-"
#define CHECK_BYTES 8

static uint32_t check_of(const struct seal_key *key)
{
	return (uint32_t)(seal_key_id(key) >> 32);
}

/* Parse "ringfs-key-1 BASE64 CHECK". */
static int parse_line(struct span line, struct seal_key *key)
{
	char expected[CHECK_BYTES + 1];
	struct span kind = span_take_word(&line);
	struct span base64 = span_take_word(&line);
	struct span check = span_take_word(&line);
	struct span more = span_take_word(&line);

	if (!span_take(&kind, PREFIX) || kind.len == 0 || kind.at[0] < '1' ||
	    kind.at[0] > '9')
		return -EINVAL;
	if (kind.len > 1 || kind.at[0] != '1')
		return kind.len <= 3 ? -EPROTONOSUPPORT : -EINVAL;
	if (base64.len != SEAL_BASE64_BYTES || check.len != CHECK_BYTES ||
	    (more.len > 0 && more.at[0] != '#') ||
	    !seal_key_from_text(key, base64.at, base64.len))
		return -EINVAL;
	snprintf(expected, sizeof(expected), "%08x", check_of(key));
	return memcmp(expected, check.at, CHECK_BYTES) == 0 ? 0 : -EBADMSG;
}

static int parse_key_file(const char *text, size_t len, struct seal_key *keys,
			  size_t *n, unsigned *line)
{
	struct textfile f;

	textfile_init(&f, (struct span){text, len});
	while (textfile_next(&f)) {
		if (span_trim(f.line).at[0] == '#')
			continue;
		*line = f.number;
		if (*n == SEAL_KEYS_MAX)
			return -E2BIG;
		int rc = parse_line(f.line, &keys[*n]);
		if (rc != 0)
			return rc;
		(*n)++;
	}
	return *n > 0 ? 0 : -EINVAL;
}

int seal_file_parse(const char *text, size_t len,
		    struct seal_key keys[SEAL_KEYS_MAX], size_t *n,
		    unsigned *line)
{
	*n = 0;
	*line = 0;
	int rc = len <= 65536 ? parse_key_file(text, len, keys, n, line)
			      : -E2BIG;
	if (rc != 0) {
		seal_wipe(keys, SEAL_KEYS_MAX * sizeof(*keys));
		*n = 0;
	}
	return rc;
}

size_t seal_file_make(const struct seal_key *keys, size_t n,
		      char text[SEAL_FILE_MAX])
{
	char base64[SEAL_BASE64_BYTES + 1];
	size_t len =
		(size_t)snprintf(text, SEAL_FILE_MAX,
				 "# ringfs: the cluster's secret keys. Whoever "
				 "has one can act as a member.\n# The first "
				 "key encrypts, all of them decrypt.\n");

	assert(n <= SEAL_KEYS_MAX);
	for (size_t i = 0; i < n; i++) {
		seal_key_to_text(&keys[i], base64);
		len += (size_t)snprintf(text + len, SEAL_FILE_MAX - len,
					PREFIX "1 %s %08x\n", base64,
					check_of(&keys[i]));
	}
	assert(len < SEAL_FILE_MAX);
	seal_wipe(base64, sizeof(base64));
	return len;
}
