/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/basefile.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/batch/hosts/workdir.h"
#include "fs/text/item.h"
#include "gossip/base/util.h"

#define FILES_BYTES (16 << 20) /* limit on the total size of the base files */

/* Prefix of a marker's name. %s is "-" and the batch ID. */
#define MARKER ".ringfs%s-"

static bool escapes_directory(const char *path)
{
	char *closed = xasprintf("/%s/", path);
	bool does = path[0] == '/' || strstr(closed, "/../") != NULL;

	free(closed);
	return does;
}

void basefile_add(const char *verb, struct job *job, const char *path)
{
	static size_t n_bytes;
	struct text bytes = {0};
	struct stat st = {0};
	int rc = stat(path, &st) < 0 ? -errno : 0;

	if (escapes_directory(path))
		cli_usage(verb,
			  "--basefile %s: must be a relative path without '..'",
			  path);
	if (rc == 0 && (!S_ISREG(st.st_mode) ||
			(n_bytes += (size_t)st.st_size) > FILES_BYTES))
		cli_usage(verb,
			  "--basefile %s: must be a regular file, and all base "
			  "files together are limited to 16 MiB",
			  path);
	uint8_t head[FILE_HEAD_BYTES];
	struct bytes_out out = bytes_out_of(head, sizeof(head));

	bytes_put_u8(&out, access(path, X_OK) == 0);
	bytes_put_u64(&out, (uint64_t)st.st_mtim.tv_sec);
	bytes_put_u32(&out, (uint32_t)st.st_mtim.tv_nsec);
	text_add(&bytes, head, sizeof(head));
	if (rc == 0)
		rc = cli_read_file(AT_FDCWD, path, &bytes);
	if (rc < 0)
		cli_usage(verb, "--basefile %s: %s", path, strerror(-rc));
	strings_add(&job->paths, path, strlen(path));
	strings_add(&job->contents, bytes.base, bytes.len);
	text_finish(&bytes);
}

/* Return the path of the marker that would mark this file as created by the
 * batch. Renaming the file does not change the marker's name. free() releases
 * the result. */
static char *marker_of(const char *workdir, const char *path)
{
	char digest[ITEM_DIGEST_SIZE];
	struct statx st = {0};

	statx(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW | AT_STATX_FORCE_SYNC,
	      STATX_BASIC_STATS | STATX_BTIME, &st);
	char *facts =
		xasprintf("%llu %llu %lld.%u %lld.%u", st.stx_ino, st.stx_size,
			  st.stx_mtime.tv_sec, st.stx_mtime.tv_nsec,
			  st.stx_btime.tv_sec, st.stx_btime.tv_nsec);

	item_digest(facts, strlen(facts), digest);
	free(facts);
	return xasprintf("%.*s/" MARKER "%s", (int)(strrchr(path, '/') - path),
			 path, strrchr(workdir, '-'), digest);
}

/* Return whether another batch has a marker for the same copy. */
static bool is_shared(const char *marker)
{
	const char *name = strrchr(marker, '/') + 1;
	char *dir = xasprintf("%.*s", (int)(name - marker), marker);
	char *pattern = xasprintf(MARKER "%s", "-*", strrchr(name, '-') + 1);
	DIR *list = opendir(dir);
	bool is = false;

	for (struct dirent *e;
	     !is && list != NULL && (e = readdir(list)) != NULL;)
		is = fnmatch(pattern, e->d_name, 0) == 0 &&
		     strcmp(e->d_name, name) != 0;
	if (list != NULL)
		closedir(list);
	free(pattern);
	free(dir);
	return is;
}

/* If another batch created the file, add our marker, so that the other batch
 * does not replace or remove it. */
static void add_marker_if_shared(const char *workdir, const char *path)
{
	char *marker = marker_of(workdir, path);
	int fd = is_shared(marker)
			 ? open(marker, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
				0600)
			 : -1;

	if (fd >= 0)
		close(fd);
	free(marker);
}

/* Append the first len bytes of path to the file `made`, the list of what to
 * clean up. The path of a directory must end with a slash. */
static void record_for_cleanup(const char *workdir, const char *path,
			       size_t len)
{
	char *entry = xasprintf("%.*s", (int)len, path);
	int fd = open(workdir_path(workdir, "made"),
		      O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);

	if (fd >= 0) {
		write_all(fd, entry, strlen(entry) + 1);
		close(fd);
	}
	free(entry);
}

/* Write a base file to fd, with the original's mtime, and close fd. */
static int write_temp_file(int fd, const struct text *bytes)
{
	struct bytes_in head = bytes_in_of(bytes->base, FILE_HEAD_BYTES);
	struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};
	int rc = write_all(fd, bytes->base + FILE_HEAD_BYTES,
			   bytes->len - FILE_HEAD_BYTES);

	fchmod(fd, bytes_u8(&head) != 0 ? 0700 : 0600);
	times[1].tv_sec = (time_t)bytes_u64(&head);
	times[1].tv_nsec = bytes_u32(&head);
	futimens(fd, times);
	return close(fd) < 0 && rc == 0 ? -errno : rc;
}

/* Give the temporary file its final name. Create the marker first, so that no
 * host sees the file without it. Try link(2), which never replaces a file. Use
 * rename(2) to replace this batch's own copy, or if the filesystem has no hard
 * links. */
static int install_file(const char *workdir, const char *temp_path,
			const char *path)
{
	char *marker = marker_of(workdir, temp_path),
	     *former = marker_of(workdir, path);
	int fd = open(marker, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	int rc = fd < 0 ? -errno : close(fd);

	if (rc == 0 && link(temp_path, path) < 0) {
		bool exists = errno == EEXIST;

		if (is_shared(former))
			rc = -EBUSY;
		else if (exists && access(former, F_OK) < 0)
			rc = -EEXIST;
		else if (rename(temp_path, path) < 0)
			rc = -errno;
	}
	if (rc < 0)
		unlink(marker);
	free(former);
	free(marker);
	return rc;
}

static void make_parents(const char *workdir, char *path, size_t n_dir)
{
	bool is_made = false;

	for (char *end = path + n_dir; (end = strchr(end + 1, '/')) != NULL;) {
		*end = '\0';
		is_made |= mkdir(path, 0777) == 0;
		*end = '/';
		if (is_made)
			record_for_cleanup(workdir, path,
					   (size_t)(end + 1 - path));
	}
}

static int put_file(const char *workdir, const char *path,
		    const struct text *bytes)
{
	char *temp_path = xasprintf("%s.ringfs-XXXXXX", path);
	int fd = mkostemp(temp_path, O_CLOEXEC);
	int rc = fd < 0 ? -errno : write_temp_file(fd, bytes);

	if (rc == 0)
		rc = install_file(workdir, temp_path, path);
	if (fd >= 0)
		unlink(temp_path);
	free(temp_path);
	return rc;
}

static bool is_in_place(const char *path, const struct text *bytes)
{
	return workdir_file_equals(path, bytes->base + FILE_HEAD_BYTES,
				   bytes->len - FILE_HEAD_BYTES);
}

const char *basefile_put_all(const char *workdir, const struct job *job)
{
	static char why[WHY_SIZE];
	int rc = 0;

	for (size_t i = 0; i < job->paths.n && rc == 0; i++) {
		const struct text *bytes = &job->contents.at[i];
		char *path =
			xasprintf("%s/%s", job->dir, job->paths.at[i].base);

		make_parents(workdir, path, strlen(job->dir));
		/* Record the file even if another host creates it in a shared
		 * directory. */
		record_for_cleanup(workdir, path, strlen(path));
		if (!is_in_place(path, bytes))
			rc = put_file(workdir, path, bytes);
		/* Another host may have created the same file meanwhile. */
		if (rc < 0 && is_in_place(path, bytes))
			rc = 0;
		if (rc == 0)
			add_marker_if_shared(workdir, path);
		snprintf(
			why, sizeof(why), "--basefile: %s: %s", path,
			rc == -EEXIST ? "another file has this name on the "
					"host; remove it, or choose a --workdir"
			: rc == -EBUSY
				? "another batch uses the old version of this "
				  "file; drop that batch, or choose a --workdir"
				: strerror(-rc));
		free(path);
	}
	return rc < 0 ? why : NULL;
}

static void remove_file(const char *workdir, const char *path)
{
	char *marker = marker_of(workdir, path);

	/* Remove our copy unless another batch uses it. Check again after
	 * removing our marker, in case that batch ends at the same time. */
	if (access(marker, F_OK) == 0 &&
	    (!is_shared(marker) || (unlink(marker) == 0 && !is_shared(marker))))
		unlink(path);
	free(marker);
}

/* Remove all of this batch's markers in the directory of path, including those
 * of other hosts. Otherwise rmdir(2) could fail on a shared directory. */
static void remove_markers(const char *workdir, const char *path)
{
	char *dir =
		xasprintf("%.*s", (int)(strrchr(path, '/') + 1 - path), path);
	char *prefix = xasprintf(MARKER, strrchr(workdir, '-'));
	DIR *list = opendir(dir);

	for (struct dirent *e; list != NULL && (e = readdir(list)) != NULL;)
		if (strncmp(e->d_name, prefix, strlen(prefix)) == 0)
			unlinkat(dirfd(list), e->d_name, 0);
	if (list != NULL)
		closedir(list);
	free(prefix);
	free(dir);
}

void basefile_remove_all(const char *workdir)
{
	struct text made = {0};
	struct strings paths = {0};

	cli_read_file(AT_FDCWD, workdir_path(workdir, "made"), &made);
	for (size_t at = 0, len; at < made.len; at += len + 1) {
		const char *path = made.base + at;

		len = strlen(path);
		/* Skip an entry that was only partly written. */
		if (path[0] != '/' || at + len == made.len)
			continue;
		strings_add(&paths, path, len);
		if (path[len - 1] != '/')
			remove_file(workdir, path);
	}
	for (size_t i = paths.n; i-- > 0;) {
		const struct text *path = &paths.at[i];

		remove_markers(workdir, path->base);
		if (path->base[path->len - 1] == '/')
			rmdir(path->base);
	}
	strings_finish(&paths);
	text_finish(&made);
}
