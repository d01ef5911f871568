/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/dry_run.h"

#include <stdlib.h>

#include "fs/cli/cli.h"

int dry_run(const char *verb, const struct batch *b)
{
	static struct tasks all;
	struct text lines = {0};

	if (b->pool.n_words == 0)
		cli_usage(verb, "--dry-run: the command is missing");
	tasks_init(&all, verb);
	for (size_t n = 0; !b->input->is_over; lines.len = 0) {
		for (input_read(b->input, &all); n < all.n; n++) {
			char *item = tasks_item(&all, tasks_at(&all, n));

			template_put(b->template, item, pool_any_slot(&b->pool),
				     &lines);
			text_puts(&lines, "\n");
			free(item);
		}
		cli_put(verb, lines.base, lines.len);
	}
	text_finish(&lines);
	tasks_finish(&all);
	return b->input->status;
}
