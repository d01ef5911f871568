/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input.h"

#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/names.h"
#include "fs/text/quote.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

#define READ_BYTES 16384
#define MAKE_ITEMS 1024
/* A line that is too long is skipped up to here; it may never end. */
#define SKIP_BYTES (1 << 20)

static void refuse_line(struct input *in, const char *why)
{
	quote_say(in->verb, "input, %s %zu: %s",
		  in->delimiter == '\n' ? "line" : "item", in->n_lines, why);
	in->status = EX_USAGE;
}

static void add_item(struct input *in, struct span item, struct tasks *all)
{
	char *text = span_copy(item);
	char *misfit =
		in->template != NULL ? template_flaw(in->template, text) : NULL;
	const char *flaw = item_flaw(text) != NULL ? item_flaw(text) : misfit;
	int rc = flaw == NULL ? tasks_add(all, text, TASK_NEW) : 0;

	free(text);
	in->n_repeated += rc == -EEXIST;
	if (flaw != NULL)
		refuse_line(in, flaw);
	free(misfit);
	_Static_assert(TASKS_MAX == 10000000, "see the message");
	if (rc == -EFBIG) {
		refuse_line(
			in,
			"the limit is 10,000,000 items; the rest is not read");
		in->is_over = true;
	}
}

static void add_line(struct input *in, struct span line, struct tasks *all)
{
	const char *doubt = in->has_warned ? NULL : names_doubt(line);

	if (textfile_flaw(line) != NULL) {
		refuse_line(in, "it has a carriage return before its end; "
				"lines must end with LF or CRLF");
		return;
	}
	if (doubt != NULL && line.len <= ITEM_BYTES_MAX) {
		quote_say(in->verb,
			  "warning: input, line %zu %s; items are taken as "
			  "they are",
			  in->n_lines, doubt);
		in->has_warned = true;
	}
	add_item(in, line, all);
}

static void skip_empty(struct input *in)
{
	if (!in->has_had_empty)
		quote_say(in->verb,
			  "warning: input, item %zu is empty; such items are "
			  "left out",
			  in->n_lines);
	in->has_had_empty = true;
}

static void end_line(struct input *in, struct tasks *all)
{
	struct span item = {in->line, in->len};
	bool is_cut = in->len == sizeof(in->line);

	in->len = in->n_skipped = 0;
	in->n_lines++;
	if (in->delimiter == '\0' && item.len > 0)
		add_item(in, item, all);
	else if (in->delimiter == '\0')
		skip_empty(in);
	else if (is_cut)
		add_line(in, item, all);
	else if (span_trim(textfile_clean(item)).len > 0)
		add_line(in, textfile_clean(item), all);
}

/* rest begins with a line that has a NUL. */
static void refuse_nul(struct input *in, struct span rest)
{
	in->n_lines++;
	refuse_line(in, textfile_is_wide(rest)
				? "it looks like UTF-16; save it as UTF-8"
				: "it has a NUL byte, so the rest is not read; "
				  "if NULs end the items, use -0");
	in->is_over = true;
}

static void refuse_endless(struct input *in)
{
	in->n_lines++;
	refuse_line(in, "it has no end within 1 MiB, so the rest is not read");
	in->is_over = true;
}

static void add_bytes(struct input *in, struct span rest, struct tasks *all)
{
	while (rest.len > 0 && !in->is_over) {
		const char *end = memchr(rest.at, in->delimiter, rest.len);
		size_t len = end != NULL ? (size_t)(end - rest.at) : rest.len;
		size_t kept = least(len, sizeof(in->line) - in->len);

		if (memchr(rest.at, '\0', len) != NULL) {
			refuse_nul(in, rest);
			return;
		}
		memcpy(in->line + in->len, rest.at, kept);
		in->len += kept;
		in->n_skipped += len - kept;
		if (in->n_skipped > SKIP_BYTES) {
			refuse_endless(in);
			return;
		}
		rest = span_after(rest, len + (end != NULL));
		if (end != NULL)
			end_line(in, all);
	}
}

static void make_items(struct input *in, struct tasks *all)
{
	struct text item = {0};

	for (int i = 0; i < MAKE_ITEMS && in->sources->n_left > 0; i++) {
		unsigned line = sources_next(in->sources, &item);

		in->delimiter = line != 0 ? '\n' : '\0'; /* for messages */
		in->n_lines = line != 0 ? line : in->n_lines + 1;
		add_item(in, (struct span){item.base, item.len}, all);
	}
	text_finish(&item);
	in->is_over = in->sources->n_left == 0;
}

static void refuse_empty(struct input *in)
{
	quote_say(in->verb,
		  "nothing was run: stdin has no items; for the items after "
		  "%s, add -r or </dev/null",
		  in->stray);
	in->status = EX_USAGE;
}

static void read_items(struct input *in, struct tasks *all)
{
	char bytes[READ_BYTES];
	ssize_t n = read(in->fd, bytes, sizeof(bytes));

	if (n > 0) {
		add_bytes(in, (struct span){bytes, (size_t)n}, all);
	} else if (n == 0) {
		if (in->len > 0 &&
		    !names_is_line_end((struct span){in->line, in->len}))
			end_line(in, all);
		if (in->stray != NULL && all->n == 0)
			refuse_empty(in);
		in->is_over = true;
	} else if (errno != EINTR && errno != EAGAIN) {
		quote_say(in->verb, "cannot read the items: %s",
			  strerror(errno));
		in->status = EX_OSERR;
		in->is_over = true;
	}
}

void input_read(struct input *in, struct tasks *all)
{
	(in->sources != NULL ? make_items : read_items)(in, all);
}
