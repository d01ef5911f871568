/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/input.h"

#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/batch/input/shape.h"
#include "fs/cli/names.h"
#include "fs/text/quote.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

#define READ_BYTES	      16384
#define SOURCE_ITEMS_PER_CALL 1024
/* Skip at most this much of an overlong line, because it may never end. */
#define SKIP_BYTES (1 << 20)

static void refuse_line(struct input *in, const char *why)
{
	quote_say(in->verb, "input, %s %zu: %s",
		  in->delimiter == '\n' ? "line" : "item", in->n_lines, why);
	in->status = EX_USAGE;
}

/* Warn if item has a different number of columns than the first row. The most
 * common number cannot be used, because later rows of a stream are not known
 * yet. */
static void check_column_count(struct input *in, const char *item)
{
	const char *unit = in->delimiter == '\n' ? "line" : "item";
	struct row r;

	if (in->sources != NULL || in->template == NULL ||
	    in->template->format.separator == NULL)
		return;
	row_init(&r, &in->template->format, item);
	if (in->first_line == 0) {
		in->first_line = in->n_lines;
		in->first_width = r.n;
	}
	if (r.n != in->first_width && ++in->n_unequal <= SHAPE_WARNINGS_MAX)
		quote_say(in->verb,
			  "warning: input, %s %zu has %zu column%s, but %s %zu "
			  "has %zu; %s",
			  unit, in->n_lines, r.n, r.n == 1 ? "" : "s", unit,
			  in->first_line, in->first_width,
			  in->n_unequal == SHAPE_WARNINGS_MAX
				  ? "further such rows are not reported"
				  : "check for a title, or a separator inside "
				    "a cell");
	row_finish(&r);
}

static void add_item(struct input *in, struct span item, struct tasks *all)
{
	char *text = span_copy(item);
	char *template_error = in->template != NULL
				       ? template_check_item(in->template, text)
				       : NULL;
	const char *flaw = item.len > ITEM_BYTES_MAX
				   ? "an item cannot be longer than 4096 bytes"
				   : item_flaw(text);
	const char *error = flaw != NULL ? flaw : template_error;
	int rc = error == NULL ? tasks_append(all, text, TASK_NEW) : 0;

	if (error == NULL)
		check_column_count(in, text);
	free(text);
	if (error != NULL)
		refuse_line(in, error);
	free(template_error);
	static_assert(ITEM_BYTES_MAX == 4096 && TASKS_MAX == 10000000,
		      "see the messages");
	if (rc == -EFBIG) {
		refuse_line(
			in,
			"the limit is 10,000,000 items; the rest is not read");
		in->is_over = true;
	}
}

static void add_line(struct input *in, struct span line, struct tasks *all)
{
	const char *separator =
		in->template != NULL ? in->template->format.separator : NULL;
	const char *warning =
		in->has_warned ? NULL : names_doubt_row(line, separator);

	if (textfile_flaw(line) != NULL) {
		refuse_line(in, "it has a carriage return before its end; "
				"CR ends lines only in input without any LF");
		return;
	}
	if (warning != NULL && line.len <= ITEM_BYTES_MAX) {
		quote_say(in->verb,
			  "warning: input, line %zu %s; items are taken as "
			  "they are",
			  in->n_lines, warning);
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
	bool is_truncated = in->len == sizeof(in->line);

	in->len = in->n_skipped = 0;
	in->n_lines++;
	if (in->delimiter == '\0' && item.len > 0)
		add_item(in, item, all);
	else if (in->delimiter == '\0')
		skip_empty(in);
	else if (is_truncated)
		add_line(in, item, all);
	else if (span_trim(textfile_clean(item)).len > 0)
		add_line(in, textfile_clean(item), all);
}

static void refuse_nul(struct input *in)
{
	in->n_lines++;
	refuse_line(in, "it " TEXTFILE_HAS_NUL ", so the rest is not read; "
			"for NUL-separated items, use -0");
	in->is_over = true;
}

static void refuse_endless_line(struct input *in)
{
	in->n_lines++;
	refuse_line(
		in,
		"it has no end of line within 1 MiB, so the rest is not read");
	in->is_over = true;
}

static void add_bytes(struct input *in, struct span rest, struct tasks *all)
{
	while (rest.len > 0 && !in->is_over) {
		const char *end = memchr(rest.at, in->delimiter, rest.len);
		size_t len = end != NULL ? (size_t)(end - rest.at) : rest.len;
		size_t kept = least(len, sizeof(in->line) - in->len);

		if (memchr(rest.at, '\0', len) != NULL) {
			refuse_nul(in);
			return;
		}
		memcpy(in->line + in->len, rest.at, kept);
		in->len += kept;
		in->n_skipped += len - kept;
		if (in->n_skipped > SKIP_BYTES) {
			refuse_endless_line(in);
			return;
		}
		rest = span_after(rest, len + (end != NULL));
		if (end != NULL)
			end_line(in, all);
	}
}

static void add_held_input(struct input *in, struct tasks *all)
{
	char why[GOSSIP_ERRMSG_SIZE];
	struct textfile f;

	if (textfile_decode(&in->held, why) < 0) {
		quote_say(in->verb, "input: %s", why);
		in->status = EX_USAGE;
		in->held.len = 0;
	}
	textfile_init(&f, (struct span){in->held.base, in->held.len});
	while (!in->is_over && textfile_next(&f)) {
		in->n_lines = f.number - 1;
		add_bytes(in, f.raw, all);
		add_bytes(in, (struct span){"\n", 1}, all);
	}
	text_finish(&in->held);
	in->is_over = true;
}

/* A NUL or an endless line also ends the holding, so that add_bytes() refuses it. */
static void hold_until_lf(struct input *in, struct span bytes,
			  struct tasks *all)
{
	text_add(&in->held, bytes.at, bytes.len);
	struct span held = {in->held.base, in->held.len};

	in->is_plain = !textfile_has_utf16_mark(held) &&
		       (memchr(bytes.at, '\n', bytes.len) != NULL ||
			memchr(bytes.at, '\0', bytes.len) != NULL ||
			(held.len > SKIP_BYTES &&
			 memchr(held.at, '\r', SKIP_BYTES) == NULL));
	if (in->is_plain) {
		add_bytes(in, held, all);
		text_finish(&in->held);
	} else if (held.len > NAMES_LIST_BYTES_MAX) {
		quote_say(in->verb,
			  "input: the limit for UTF-16 or CR line ends "
			  "is 128 MiB; convert it to UTF-8 with LF");
		in->status = EX_USAGE;
		in->is_over = true;
		text_finish(&in->held);
	}
}

static void add_items_from_sources(struct input *in, struct tasks *all)
{
	struct text item = {0};

	for (int i = 0; i < SOURCE_ITEMS_PER_CALL && in->sources->n_left > 0;
	     i++) {
		unsigned line = sources_next(in->sources, &item);

		/* The delimiter only decides whether messages say "line" or
		 * "item". */
		in->delimiter = line != 0 ? '\n' : '\0';
		in->n_lines = line != 0 ? line : in->n_lines + 1;
		add_item(in, (struct span){item.base, item.len}, all);
	}
	text_finish(&item);
	in->is_over = in->sources->n_left == 0;
}

static void read_items(struct input *in, struct tasks *all)
{
	char bytes[READ_BYTES];
	ssize_t n = read(in->fd, bytes, sizeof(bytes));
	bool has_lines = in->delimiter == '\n';

	if (n > 0 && has_lines && !in->is_plain) {
		hold_until_lf(in, (struct span){bytes, (size_t)n}, all);
	} else if (n > 0) {
		add_bytes(in, (struct span){bytes, (size_t)n}, all);
	} else if (n == 0 && in->held.len > 0) {
		add_held_input(in, all);
	} else if (n == 0) {
		if (has_lines && in->len > 0 && in->line[in->len - 1] == '\x1a')
			in->len--; /* DOS ends a file with Ctrl-Z. */
		if (in->len > 0 &&
		    !names_is_line_end((struct span){in->line, in->len}))
			end_line(in, all);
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
	(in->sources != NULL ? add_items_from_sources : read_items)(in, all);
}
