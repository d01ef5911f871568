/* SPDX-License-Identifier: MIT */
/* Options whose value is a path. A misinterpreted path would cause no error:
 * the node would find no state there, and bootstrap a new cluster. So ambiguous
 * paths are rejected, and so is a path whose data is found under another
 * interpretation. */
#include "fs/daemon/config/options_impl.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "gossip/base/util.h"

/* Return whether path is already in use for the option def: a file exists at
 * path followed by def->data_suffix. */
static bool has_data(const struct cli_option *def, const char *path)
{
	char *file = xasprintf("%s%s", path, def->data_suffix);
	bool has = path[0] != '\0' && access(file, F_OK) == 0;

	free(file);
	return has;
}

/* Return the home directory of the user whose name is the len bytes at name, or
 * of the current user if len is 0. Returns NULL if it is unknown. */
static const char *home_of(const char *name, size_t len)
{
	const char *home = getenv("HOME");

	if (len == 0 && home != NULL && home[0] == '/')
		return home;
	char *user = mem_check(strndup(name, len));
	const struct passwd *entry =
		len == 0 ? getpwuid(geteuid()) : getpwnam(user);

	free(user);
	return entry == NULL ? NULL : entry->pw_dir;
}

/* Expand ~ and ~USER as a shell does. NULL if there is no such home. */
static char *expand_home(const char *path)
{
	if (path[0] != '~')
		return xstrdup(path);
	size_t len = strcspn(path + 1, "/");
	const char *home = home_of(path + 1, len);

	return home == NULL ? NULL : xasprintf("%s%s", home, path + 1 + len);
}

/* Return an error message if a path in the configuration file seems to use
 * another format's syntax, such as $HOME or a trailing comma. Otherwise NULL. */
static const char *check_path_syntax(const struct options_word *w)
{
	const char *path = w->value;
	size_t len = strlen(path);

	if (len == 0 || w->line == 0)
		return NULL;
	if (path[0] == '$' || strstr(path, "/$") != NULL)
		return "variables are not expanded; write ~/ or the whole path";
	if (!w->is_quoted &&
	    (strchr("=#", path[0]) != NULL ||
	     strchr(",;\\\"'", path[len - 1]) != NULL ||
	     strstr(path, "# ") != NULL || strstr(path, "; ") != NULL ||
	     strstr(path, " //") != NULL))
		return "has stray punctuation; if that is part of the path, "
		       "put "
		       "the path in quotes";
	return NULL;
}

static int reject_legacy_path(const char *meant, const char *literal,
			      char why[RING_ERRMSG_SIZE])
{
	char *found = options_absolute(literal);

	gossip_refuse(why, 0,
		      "this means <%.160s>, but ringfs 1.0 took it literally, "
		      "and has left its data in <%.160s>; move that there, or "
		      "write the literal path in full, in quotes",
		      meant, found);
	free(found);
	return -EINVAL;
}

int options_find_path(const struct cli_option *def,
		      const struct options_word *w, char **out,
		      char why[RING_ERRMSG_SIZE])
{
	const char *problem = check_path_syntax(w);

	*out = expand_home(w->value);
	if (*out == NULL) {
		*out = xstrdup(w->value);
		problem = "there is no such home directory";
	}
	if (strcmp(*out, w->literal) != 0 && has_data(def, w->literal))
		return reject_legacy_path(*out, w->literal, why);
	if (problem != NULL && !has_data(def, *out))
		return gossip_refuse(why, -EINVAL, "%s", problem);
	return 0;
}
