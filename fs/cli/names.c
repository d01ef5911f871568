/* SPDX-License-Identifier: MIT */
#include "fs/cli/names.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/text/item.h"
#include "fs/text/json.h"
#include "gossip/base/name.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

/* Takes ownership of name. */
static void add_name(struct names *l, char *name)
{
	l->names = xgrown(l->names, l->n + 1, &l->cap, sizeof(*l->names));
	l->names[l->n++] = name;
	l->names[l->n] = NULL;
}

/* Add a name from stdin, or exit if it is invalid. `what` ("line" or "name")
 * and `number` give its position for the error message. */
static void add_checked_name(struct names *l, const char *verb,
			     struct span name, const char *what,
			     unsigned number)
{
	add_name(l, span_copy(name));
	const char *flaw = item_flaw(l->names[l->n - 1]);

	if (flaw != NULL)
		cli_usage(verb, "standard input, %s %u: '%.*s': %s", what,
			  number, (int)least(name.len, NAME_BYTES_MAX), name.at,
			  flaw);
}

/* Return whether a NUL-separated name looks like lines of text. A single stray
 * NUL makes a whole text file count as NUL-separated. */
static bool looks_like_lines(const char *name)
{
	size_t len = strlen(name);

	return name[len - 1] == '\n' || strstr(name, "\r\n") != NULL ||
	       strncmp(name, "\xef\xbb\xbf", 3) == 0;
}

bool names_is_line_end(struct span rest)
{
	span_take(&rest, "\r");
	return span_take(&rest, "\n") && rest.len == 0;
}

static bool is_only_line_end(struct span name)
{
	return names_is_line_end(name) || (name.len == 1 && name.at[0] == '\r');
}

static void add_nul_separated(struct names *l, const char *verb,
			      struct span list)
{
	unsigned doubted = 0;

	for (unsigned number = 1; list.len > 0; number++) {
		struct span name = {list.at, strnlen(list.at, list.len)};

		if (names_is_line_end(list))
			break;
		if (is_only_line_end(name))
			cli_usage(verb,
				  "standard input, name %u is only a line end; "
				  "if the list is UTF-16 without a byte order "
				  "mark, save it as UTF-8",
				  number);
		add_checked_name(l, verb, name, "name", number);
		if (doubted == 0 && looks_like_lines(l->names[l->n - 1]))
			doubted = number;
		list = span_after(list, least(name.len + 1, list.len));
	}
	if (doubted != 0)
		cli_say(verb,
			"warning: standard input, name %u has a line end or a "
			"byte order mark, which stays part of the name, "
			"because the input is NUL-separated",
			doubted);
}

const char *names_doubt(struct span name)
{
	if (span_trim(name).len != name.len)
		return "begins or ends with a blank";
	return json_is_utf8(name.at, name.len) ? NULL : "is not UTF-8";
}

const char *names_doubt_row(struct span row, const char *separator)
{
	if (separator != NULL && strcmp(separator, "\t") == 0) {
		while (span_take(&row, "\t"))
			continue;
		while (row.len > 0 && row.at[row.len - 1] == '\t')
			row.len--;
	}
	return names_doubt(row);
}

/* Remember the last added name as it was written, with its carriage return or
 * byte order mark. */
static void save_raw_line(struct names *l, struct span raw)
{
	l->raws = xgrown(l->raws, l->n_raws, &l->raws_cap, sizeof(*l->raws));
	l->raws[l->n_raws++] = (struct names_raw){l->n - 1, span_copy(raw)};
}

static void add_lines(struct names *l, const char *verb, struct span list)
{
	const char *doubt = NULL;
	unsigned doubted_line = 0;
	struct textfile f;

	textfile_init(&f, list);
	while (textfile_next(&f)) {
		const char *flaw = textfile_flaw(f.line);

		if (flaw != NULL)
			cli_usage(verb,
				  "standard input, line %u %s; for such names, "
				  "end each with a NUL",
				  f.number, flaw);
		add_checked_name(l, verb, f.line, "line", f.number);
		if (f.raw.len != f.line.len)
			save_raw_line(l, f.raw);
		if (doubt == NULL) {
			doubt = names_doubt(f.line);
			doubted_line = f.number;
		}
	}
	if (doubt != NULL)
		cli_say(verb,
			"warning: standard input, line %u %s; names are taken "
			"as they are",
			doubted_line, doubt);
}

static void add_stdin(struct names *l, const char *verb)
{
	static const struct textfile_limits limits = {
		NAMES_LIST_BYTES_MAX, NAMES_LIST_MAX, ITEM_BYTES_MAX};
	char why[GOSSIP_ERRMSG_SIZE];
	struct text all;
	int rc = textfile_read(STDIN_FILENO, &limits, &all, why);

	if (rc == -EFBIG || rc == -EILSEQ)
		cli_usage(verb, "standard input: %s", why);
	if (rc < 0) {
		cli_say(verb, "cannot read the names on stdin: %s", why);
		exit(EX_OSERR);
	}
	if (memchr(all.base, '\0', all.len) != NULL)
		add_nul_separated(l, verb, (struct span){all.base, all.len});
	else
		add_lines(l, verb, (struct span){all.base, all.len});
	text_finish(&all);
}

void names_init(struct names *l, const char *verb, char *const *args, size_t n)
{
	*l = (struct names){.names = xcalloc(1, sizeof(*l->names)), .cap = 1};
	for (size_t i = 0; i < n; i++) {
		if (strcmp(args[i], "-") == 0) {
			add_stdin(l, verb);
			continue;
		}
		cli_check_item(verb, args[i]);
		add_name(l, xstrdup(args[i]));
	}
}

void names_prefer_existing(struct names *l, int dir_fd)
{
	for (size_t i = 0; i < l->n_raws; i++) {
		struct names_raw *raw = &l->raws[i];
		char *path = cli_key_path(dir_fd, raw->line);

		if (faccessat(dir_fd, path, F_OK, AT_SYMLINK_NOFOLLOW) == 0) {
			free(l->names[raw->index]);
			l->names[raw->index] = xstrdup(raw->line);
		}
		free(path);
	}
}

void names_finish(struct names *l)
{
	for (size_t i = 0; i < l->n_raws; i++)
		free(l->raws[i].line);
	cli_list_free(l->names, l->n);
	free(l->raws);
}
