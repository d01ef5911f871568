/* SPDX-License-Identifier: MIT */
#include "fs/daemon/config/changes.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/daemon/config/options_impl.h"
#include "gossip/base/util.h"

#define RECORD_MAX (2 << 20) /* bytes; a configuration has at most 1 MiB */
#define NAMES_MAX  300	     /* longest result of changes_find(), in bytes */

void changes_add_entry(struct text *record, const struct config_entry *e)
{
	struct span value = e->value;

	for (size_t i = 0; i < e->name.len; i++)
		text_printf(record, "%c", config_fold_name(e->name.at[i]));
	if (!config_unquote(&value))
		value = e->value;
	text_printf(record, "=%.*s\n", (int)value.len, value.at);
}

void changes_save(const char *state, const char *record)
{
	char *path = xasprintf("%s/config", state);
	int fd = record == NULL ? -1
				: open(path,
				       O_WRONLY | O_CREAT | O_TRUNC |
					       O_CLOEXEC | O_NOFOLLOW,
				       0600);

	if (fd < 0 || write_all(fd, record, strlen(record)) != 0)
		unlink(path);
	if (fd >= 0)
		close(fd);
	free(path);
}

char *changes_load(const char *state)
{
	char *path = xasprintf("%s/config", state);
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);

	free(path);
	if (fd < 0)
		return NULL;
	char *record = xcalloc(1, RECORD_MAX + 1);

	if (read(fd, record, RECORD_MAX) <= 0 || strchr(record, '\n') == NULL) {
		free(record);
		record = NULL;
	}
	close(fd);
	return record;
}

char *changes_path_in(const char *record)
{
	return record == NULL
		       ? NULL
		       : xasprintf("%.*s", (int)strcspn(record, "\n"), record);
}

char *changes_saved_path(const char *state)
{
	char *record = changes_load(state);
	char *path = changes_path_in(record);

	free(record);
	return path;
}

/* Return the index of the option in NAME=VALUE. */
static size_t def_of_entry(const char *entry)
{
	char *name = xasprintf("%.*s", (int)strcspn(entry, "=\n"), entry);
	size_t i = options_def_of(name);

	free(name);
	return i;
}

bool changes_has_entry(const char *record, const char *entry)
{
	const size_t i = def_of_entry(entry);
	const char *value = entry + strcspn(entry, "=");

	if (record == NULL || i == options_n_defs)
		return false;
	/* The file may spell a path or a list in another way. */
	const bool is_literal = options_defs[i].data_suffix == NULL &&
				options_defs[i].member.kind != CLI_LIST;

	for (const char *line = record; (line = strchr(line, '\n')) != NULL;) {
		line++;
		const char *saved = line + strcspn(line, "=\n");

		if (def_of_entry(line) == i &&
		    (!is_literal ||
		     (strcspn(saved, "\n") == strlen(value) &&
		      strncmp(saved, value, strlen(value)) == 0)))
			return true;
	}
	return false;
}

/* For each NAME=VALUE line that is in `these` but not in `those`, append NAME
 * to names, unless it is there already. `these` and `those` begin with a
 * newline. In names, each name has ", " before and after it. */
static void add_missing_names(const char *these, const char *those,
			      struct text *names)
{
	const char *end;

	for (const char *line = these; (end = strchr(line + 1, '\n')) != NULL;
	     line = end) {
		char *name = xasprintf(", %.*s, ",
				       (int)strcspn(line + 1, "=\n"), line + 1);

		if (memmem(those, strlen(those), line,
			   (size_t)(end - line) + 1) == NULL &&
		    memmem(names->base, names->len, name, strlen(name)) == NULL)
			text_puts(names, name + strlen(", "));
		free(name);
	}
}

/* All users can read the result, and an unknown name may be a misplaced secret key. */
static int on_entry(void *record, const struct config_entry *e,
		    char why[GOSSIP_ERRMSG_SIZE])
{
	char *name = span_copy(e->name);
	size_t i = options_def_of(name);
	struct span value = e->value;

	free(name);
	if (i == options_n_defs)
		return gossip_refuse(why, -EINVAL, "unknown option");
	changes_add_entry(record, e);
	/* 1.x accepted such a file, so it may be unchanged since the daemon started. */
	char *text = span_copy(config_unquote(&value) ? value : e->value);
	int rc = options_check_unit(&options_defs[i], text, why);

	free(text);
	return rc;
}

static char *list_changed_options(const char *path, const char *before)
{
	const size_t comma = strlen(", ");
	struct text names = {0};
	struct text now = {0};
	char *result = NULL;

	text_puts(&names, ", ");
	text_puts(&now, "\n");
	int rc = config_read(path, on_entry, &now);

	text_add(&now, "", 1);
	add_missing_names(now.base, before, &names);
	add_missing_names(before, now.base, &names);
	if (rc != 0)
		result = xasprintf(
			"possibly all of them, since the configuration file "
			"cannot be read or has an error, which would also "
			"prevent a restart; correct %.200s now, as the "
			"daemon's log says",
			path);
	else if (names.len > comma)
		result = xasprintf("%.*s",
				   (int)least(names.len - 2 * comma, NAMES_MAX),
				   names.base + comma);
	text_finish(&names);
	text_finish(&now);
	return result;
}

char *changes_find(const char *state)
{
	char *record = changes_load(state);
	char *result = NULL;
	struct stat st;

	if (record == NULL)
		return NULL;
	const char *entries = strchr(record, '\n');
	char *path = changes_path_in(record);

	/* Only a regular file can be read again; a pipe was consumed at startup. */
	if (stat(path, &st) == 0 && S_ISREG(st.st_mode))
		result = list_changed_options(path, entries);
	free(path);
	free(record);
	return result;
}
