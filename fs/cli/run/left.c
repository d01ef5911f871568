/* SPDX-License-Identifier: MIT */
#include "fs/cli/run/left.h"

#include <errno.h>

#include "fs/cli/cli.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

int left_read(const char *path, struct left *out)
{
	struct text text = {0};
	uint64_t now_ms = boot_ms();
	int len, rc = cli_read_file(-1, path, &text);

	cli_fact_in(text.base, "left_ms", &len);
	*out = (struct left){.asked_ms = now_ms,
			     .until_ms = now_ms +
					 cli_number_in(text.base, "left_ms"),
			     .term = cli_number_in(text.base, "term")};
	text_finish(&text);
	return rc == 0 && len == 0 ? -ENODATA : rc;
}
