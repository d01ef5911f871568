/* SPDX-License-Identifier: MIT */
#include "fs/daemon/mount/mounts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "gossip/base/util.h"

/* Decode octal escapes, such as \040 for a space, in place. */
static void unescape(char *s)
{
	char *to = s;
	unsigned c;

	for (; *s != '\0'; s++) {
		if (s[0] == '\\' && sscanf(s + 1, "%3o", &c) == 1) {
			*to++ = (char)c;
			s += 3;
		} else {
			*to++ = *s;
		}
	}
	*to = '\0';
}

/* Split a line of mountinfo (proc(5)):
 *
 *   id parent device root dir options [tag...] - type source super-options
 *
 * The owner is only looked for in the last field, because any user can choose
 * the source. The caller frees m->dir. */
static bool parse(char *line, struct mounted *m)
{
	char *words[5], *rest = line, *word;

	for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++)
		words[i] = strsep(&rest, " ");
	do
		word = strsep(&rest, " ");
	while (word != NULL && strcmp(word, "-") != 0);
	const char *type = strsep(&rest, " ");
	const char *source = strsep(&rest, " ");
	if (rest == NULL)
		return false;
	const char *owner = strstr(rest, "user_id=");
	*m = (struct mounted){
		.id = atoi(words[0]),
		.device = words[2],
		.root = words[3],
		.dir = xstrdup(words[4]),
		.escaped_dir = words[4],
		.type = type,
		.source = source,
		.is_ring = strcmp(type, "fuse.ringfs") == 0,
		.is_of_batch = strcmp(source, MOUNTS_BATCH_SOURCE) == 0,
		.allows_other = strstr(rest, ",allow_other") != NULL,
		.owner = owner != NULL ? (uid_t)strtoul(owner + 8, NULL, 10)
				       : 0};
	unescape(m->dir);
	return true;
}

void mounts_each(bool (*each)(void *data, const struct mounted *m), void *data)
{
	FILE *f = fopen("/proc/self/mountinfo", "re");
	char *line = NULL;
	size_t cap = 0;
	bool found = false;

	while (f != NULL && !found && getline(&line, &cap, f) > 0) {
		struct mounted m;
		line[strcspn(line, "\n")] = '\0';
		if (!parse(line, &m))
			continue;
		found = each(data, &m);
		free(m.dir);
	}
	free(line);
	if (f != NULL)
		fclose(f);
}

struct at {
	const char *dir;
	int id; /* results */
	dev_t number;
};

static bool is_at(void *data, const struct mounted *m)
{
	struct at *at = data;

	if (strcmp(m->dir, at->dir) != 0)
		return false;
	char *colon = NULL;
	unsigned major_number = (unsigned)strtoul(m->device, &colon, 10);

	at->id = m->is_ring ? m->id : -1;
	at->number = makedev(major_number, strtoul(colon + 1, NULL, 10));
	return false;
}

int mounts_ring_at(const char *dir)
{
	struct at at = {.dir = dir, .id = -1};

	mounts_each(is_at, &at);
	return at.id;
}

dev_t mounts_device_at(const char *dir)
{
	struct at at = {.dir = dir, .id = -1};

	mounts_each(is_at, &at);
	return at.id >= 0 ? at.number : 0;
}

struct by_id {
	int id;
	char *dir; /* the result */
};

static bool has_id(void *data, const struct mounted *m)
{
	struct by_id *search = data;

	if (m->id == search->id)
		search->dir = xstrdup(m->dir);
	return search->dir != NULL;
}

/* The id alone is not enough, because the kernel reuses it after an unmount. */
char *mounts_find_renamed(int id, dev_t number, const char *dir)
{
	struct by_id search = {.id = id};
	struct at at = {.id = -1};

	mounts_each(has_id, &search);
	at.dir = search.dir;
	if (at.dir != NULL && strcmp(at.dir, dir) != 0 &&
	    strcmp(basename(at.dir), basename(dir)) == 0)
		mounts_each(is_at, &at);
	if (at.id == id && at.number == number)
		return search.dir;
	free(search.dir);
	return NULL;
}
