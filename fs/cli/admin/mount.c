/* SPDX-License-Identifier: MIT */
/* mount: the entry to the daemon. Its options are also those of fstab and of a
 * configuration file, so fs/daemon/config/options.c parses them for all three. */
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/daemon/node.h"
#include "fs/daemon/config/options.h"
#include "gossip/base/mem.h"

/* program is the name under which the process can execute itself with argv. */
static int mount_as(char *program, int argc, char **argv)
{
	char **args = xcalloc((size_t)argc + 2, sizeof(*args));
	struct options options;

	/* Copy first, because the parser may reorder argv. */
	args[0] = program;
	memcpy(args + 1, argv, (size_t)argc * sizeof(*argv));
	int rc = options_parse(argc, argv, &options);

	if (rc == 0) {
		rc = node_main(&options, args);
		options_finish(&options);
	}
	free(args);
	return rc < 0 ? EX_OK : rc; /* negative: --help was printed */
}

static int check_options(int argc, char **argv)
{
	struct options options;
	int rc = options_parse(argc, argv, &options);

	if (rc == 0)
		options_finish(&options);
	return rc < 0 ? EX_OK : rc;
}

static int run_mount(int argc, char **argv)
{
	return mount_as(program_invocation_name, argc, argv);
}

/* ---- mount.ringfs SOURCE DIR [-sfnv] [-N NAMESPACE] [-t TYPE] [-o OPTIONS] ----
 * (mount(8), "External helpers") */

static int enter_namespace(const char *path)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	int rc = fd < 0 ? -errno : 0;

	if (rc == 0 && setns(fd, CLONE_NEWNS) < 0)
		rc = -errno;
	if (fd >= 0)
		close(fd);
	if (rc == 0)
		return 0;
	fprintf(stderr, "ringfs: mount: cannot enter namespace '%s': %s\n",
		path, strerror(-rc));
	return EX_OSERR;
}

/* mount(8) passes the canonical form of a path in fstab. */
static bool is_path_of(const char *path, const char *canonical)
{
	char resolved[PATH_MAX];

	return realpath(path, resolved) != NULL &&
	       strcmp(resolved, canonical) == 0;
}

/* Since util-linux 2.41, mount(8) removes group=G from the options without a
 * word. The members of G would then be refused. */
static void warn_of_dropped_group(const char *dir, char *passed)
{
	struct mntent given = {.mnt_opts = passed};
	const struct mntent *line;

	if (passed != NULL && (hasmntopt(&given, "group") != NULL ||
			       hasmntopt(&given, "gid") != NULL))
		return;
	FILE *fstab = setmntent(_PATH_MNTTAB, "re");

	if (fstab == NULL)
		return;
	while ((line = getmntent(fstab)) != NULL) {
		const char *group = hasmntopt(line, "group");

		if (group != NULL && group[strlen("group")] == '=' &&
		    (strcmp(line->mnt_type, "ringfs") == 0 ||
		     strcmp(line->mnt_type, "fuse.ringfs") == 0) &&
		    is_path_of(line->mnt_dir, dir))
			fputs("ringfs: mount: warning: mount(8) has not passed "
			      "on group= from " _PATH_MNTTAB ", so the group "
			      "has no access; write gid= instead\n",
			      stderr);
	}
	endmntent(fstab);
}

static int run_helper(int argc, char **argv)
{
	/* At most: mount --sloppy -o OPTIONS --source SOURCE -- DIR. */
	char *args[9], verb[] = "mount", sloppy[] = "--sloppy", o[] = "-o";
	char source[] = "--source", end[] = "--", *text = NULL;
	bool fake = false, is_sloppy = false;
	int n = 0, rc = 0, c;

	while (rc == 0 && (c = getopt(argc, argv, "sfnvN:t:o:")) >= 0) {
		if (c == '?')
			return EX_USAGE;
		fake |= c == 'f';
		is_sloppy |= c == 's';
		if (c == 'o' && text != NULL) {
			fputs("ringfs: mount: -o is given twice; separate the "
			      "options with commas\n",
			      stderr);
			return EX_USAGE;
		}
		if (c == 'o')
			text = optarg;
		if (c == 'N')
			rc = enter_namespace(optarg);
	}
	if (rc != 0)
		return rc;
	if (argc - optind != 2) {
		fputs("Usage: mount.ringfs SOURCE DIR [-sfnv] [-N NAMESPACE] "
		      "[-o OPTIONS]\n",
		      stderr);
		return EX_USAGE;
	}
	warn_of_dropped_group(argv[optind + 1], text);
	args[n++] = verb;
	if (is_sloppy)
		args[n++] = sloppy;
	if (text != NULL) {
		args[n++] = o;
		args[n++] = text;
	}
	if (argv[optind][0] != '\0') {
		args[n++] = source;
		args[n++] = argv[optind];
	}
	args[n++] = end;
	args[n++] = argv[optind + 1];
	args[n] = NULL;
	return fake ? check_options(n, args)
		    : mount_as((char[]){"ringfs"}, n, args);
}

/* mount(8) exits with our status, which it defines as a set of bits. Every status of
 * sysexits.h has the bit for "some mount succeeded". */
int cli_mount_helper(int argc, char **argv)
{
	enum {
		INCORRECT_INVOCATION = 1,
		MOUNT_FAILURE = 32
	};
	int status = run_helper(argc, argv);

	if (status == EX_OK)
		return EX_OK;
	return status == EX_USAGE ? INCORRECT_INVOCATION : MOUNT_FAILURE;
}

const struct cli_verb verb_mount = {
	.name = "mount",
	.summary = "mount a ring and serve it",
	.main = run_mount,
};
