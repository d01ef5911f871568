/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/input.h"

#include <sysexits.h>
#include <unistd.h>

#include "fs/text/quote.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

#define READ_BYTES 16384

static void refuse_line(struct input *in, const char *why)
{
	quote_say(in->verb, "input, %s %zu: %s",
		  in->delimiter == '\n' ? "line" : "item", in->n_lines, why);
	in->status = EX_USAGE;
}

static void add_item(struct input *in, struct span item, struct tasks *all)
{
	char *text = span_copy(item);
	const char *flaw = item_flaw(text);
	int rc = flaw == NULL ? tasks_add(all, text, TASK_NEW) : 0;

	free(text);
	in->n_repeated += rc == -EEXIST;
	if (flaw != NULL)
		refuse_line(in, flaw);
	_Static_assert(TASKS_MAX == 10000000, "see the message");
	if (rc == -EFBIG) {
		refuse_line(in, "there can be 10,000,000 items; the rest is "
				"not read");
		in->is_over = true;
	}
}

static void end_line(struct input *in, struct tasks *all)
{
	struct span item = {in->line, in->len};
	bool is_cut = in->len == sizeof(in->line);

	in->len = 0;
	in->n_lines++;
	if (in->delimiter == '\n' && !is_cut) {
		item = textfile_clean(item);
		if (span_trim(item).len == 0)
			return;
	}
	if (item.len > 0)
		add_item(in, item, all);
}

static void add_bytes(struct input *in, struct span rest, struct tasks *all)
{
	while (rest.len > 0 && !in->is_over) {
		const char *end = memchr(rest.at, in->delimiter, rest.len);
		size_t len = end != NULL ? (size_t)(end - rest.at) : rest.len;
		size_t kept = least(len, sizeof(in->line) - in->len);

		if (memchr(rest.at, '\0', len) != NULL) {
			in->n_lines++;
			refuse_line(in, "it has a NUL byte, so the rest is not "
					"read; if NULs end the items, use -0");
			in->is_over = true;
			return;
		}
		memcpy(in->line + in->len, rest.at, kept);
		in->len += kept;
		rest = span_after(rest, len + (end != NULL));
		if (end != NULL)
			end_line(in, all);
	}
}

void input_read(struct input *in, struct tasks *all)
{
	char bytes[READ_BYTES];
	ssize_t n = read(in->fd, bytes, sizeof(bytes));

	if (n > 0) {
		add_bytes(in, (struct span){bytes, (size_t)n}, all);
	} else if (n == 0) {
		end_line(in, all);
		in->is_over = true;
	} else if (errno != EINTR && errno != EAGAIN) {
		quote_say(in->verb, "cannot read the items: %s",
			  strerror(errno));
		in->status = EX_OSERR;
		in->is_over = true;
	}
}
