/* SPDX-License-Identifier: MIT */
#include "fs/workarounds/tar.h"

#include <fnmatch.h>
#include <string.h>

#define VARIABLE	   "TAR_OPTIONS="
#define LETTERS_WITH_VALUE "bCfFHIKLNTVX"

/* Return whether the argument word has one of the short options in letters, or is a
 * long option that matches the fnmatch(3) pattern. tar's first argument may consist of
 * option letters without a dash, and then contains no values. */
static bool is_option(const char *word, bool is_first, const char *letters,
		      const char *pattern)
{
	size_t at = strcspn(word, letters);

	if (word[0] != '-')
		return is_first && word[at] != '\0';
	if (word[1] != '-')
		return at < strcspn(word, LETTERS_WITH_VALUE);
	return fnmatch(pattern, word, FNM_EXTMATCH) == 0;
}

static unsigned modes_of(const char *word, bool is_first)
{
	/* --remove-files, --recursive-unlink, --incremental, --listed-incremental */
	if (is_option(word, is_first, "gG", "--@(rem|recursiv|inc|liste)*"))
		return TAR_DELETES;
	return is_option(word, is_first, "x", "--@(ext|ge)*") ? TAR_EXTRACTS
							      : 0;
}

unsigned tar_modes_of_arguments(const char *strings, size_t len)
{
	size_t first = strlen(strings) + 1;
	unsigned modes = 0;

	for (size_t at = first; at < len; at += strlen(strings + at) + 1)
		modes |= modes_of(strings + at, at == first);
	return modes;
}

unsigned tar_modes_of_environment(char *strings, size_t len)
{
	char *rest = NULL;
	unsigned modes = 0;

	for (size_t at = 0; at < len; at += strlen(strings + at) + 1)
		if (strncmp(strings + at, VARIABLE, strlen(VARIABLE)) == 0)
			rest = strings + at + strlen(VARIABLE);
	while (rest != NULL)
		modes |= modes_of(strsep(&rest, " \t\n"), false);
	return modes;
}
