/* SPDX-License-Identifier: MIT */
#include "gossip/seal/keyring.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "gossip/base/apart.h"
#include "gossip/base/textfile.h"
#include "gossip/base/util.h"

/* A member with a new key would be cut off from its cluster. */
#define OTHER_KEY                                                              \
	"copy another member's key file; only if there is no other, make one " \
	"with 'ringfs keygen'"

_Static_assert(GOSSIP_KEYFILE_SIZE > SEAL_FILE_MAX, "the longest key file");
_Static_assert(GOSSIP_KEYS_MAX == SEAL_KEYS_MAX, "the limit that users see");

/* ---- Reading ---- */

static int check_key_file(const char *path, const struct stat *st, char *errmsg)
{
	if (S_ISDIR(st->st_mode))
		return gossip_refuse(errmsg, -EISDIR,
				     "the key file '%.300s' is a directory",
				     path);
	if (!S_ISREG(st->st_mode))
		return gossip_refuse(
			errmsg, -EINVAL,
			"the key file '%.300s' is not a regular file", path);
	if ((st->st_mode & 077) != 0)
		return gossip_refuse(errmsg, -EACCES,
				     "other users can read the key file "
				     "'%.300s' (mode %04o); run chmod 600 on "
				     "it, and consider a new secret key",
				     path, (unsigned)st->st_mode & 07777);
	if (st->st_uid != geteuid() && st->st_uid != 0)
		return gossip_refuse(
			errmsg, -EACCES,
			"the key file '%.300s' belongs to user %lu, who can "
			"read and change it; run chown on it",
			path, (unsigned long)st->st_uid);
	return 0;
}

/* Turn the result of seal_file_parse() into a sentence. */
static int judge_key_file(const char *path, int rc, unsigned line, char *errmsg)
{
	switch (rc) {
	case 0:
		return 0;
	case -EBADMSG:
		return gossip_refuse(
			errmsg, rc,
			"'%.300s', line %u: the secret key does not match its "
			"checksum; copy the file again",
			path, line);
	case -EPROTONOSUPPORT:
		return gossip_refuse(errmsg, rc,
				     "'%.300s', line %u: this kind of secret "
				     "key needs a newer ringfs",
				     path, line);
	case -E2BIG:
		return gossip_refuse(errmsg, rc,
				     "'%.300s' has more than %d secret keys, "
				     "or is not a key file",
				     path, SEAL_KEYS_MAX);
	default:
		if (line == 0)
			return gossip_refuse(
				errmsg, rc,
				"'%.300s' contains no secret key; " OTHER_KEY,
				path);
		return gossip_refuse(errmsg, rc,
				     "'%.300s', line %u: this is not a secret "
				     "key; " OTHER_KEY,
				     path, line);
	}
}

static int read_keys(int fd, const char *path, struct seal_key *keys, size_t *n,
		     char *errmsg)
{
	static const struct textfile_limits limits = {.max_bytes = 8192};
	char why[GOSSIP_ERRMSG_SIZE];
	struct text text;
	struct stat st;
	unsigned line = 0;

	int rc = fstat(fd, &st) != 0 ? -errno : 0;
	if (rc == 0)
		rc = check_key_file(path, &st, errmsg);
	if (rc != 0)
		return rc;
	rc = textfile_read(fd, &limits, &text, why);
	if (rc != 0)
		return gossip_refuse(
			errmsg,
			rc == -EFBIG	? -E2BIG
			: rc == -EILSEQ ? -EINVAL
					: rc,
			"cannot read the key file '%.300s': %.150s", path, why);
	rc = seal_file_parse(text.base, text.len, keys, n, &line);
	seal_wipe(text.base, text.len);
	text_finish(&text);
	return judge_key_file(path, rc, line, errmsg);
}

int keyring_load(const char *path, struct seal_key keys[SEAL_KEYS_MAX],
		 size_t *n, char errmsg[GOSSIP_ERRMSG_SIZE])
{
	/* O_NONBLOCK: opening a FIFO must not wait. */
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK);

	*n = 0;
	if (fd < 0 && errno == ENOENT)
		return gossip_refuse(
			errmsg, -ENOKEY,
			"the key file '%.300s' is missing; copy it from a "
			"member, or send unencrypted packets with --insecure",
			path);
	if (fd < 0)
		return gossip_refuse(errmsg, -errno,
				     "cannot open the key file '%.300s': %s",
				     path, strerror(errno));
	int rc = read_keys(fd, path, keys, n, errmsg);
	close(fd);
	return rc;
}

int gossip_keyfile_check(const char *path, char errmsg[GOSSIP_ERRMSG_SIZE])
{
	struct seal_key keys[SEAL_KEYS_MAX];
	size_t n;
	int rc = keyring_load(path, keys, &n, errmsg);

	seal_wipe(keys, sizeof(keys));
	return rc;
}

/* ---- Writing ---- */

/* Write a synced file at temp. */
static int write_temp(const char *temp, const char *text, size_t len)
{
	unlink(temp); /* left by a crash: its mode may be wrong */
	int fd = open(temp, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	if (fd < 0)
		return -errno;
	int rc = write_all(fd, text, len);
	if (rc == 0 && fsync(fd) != 0)
		rc = -errno;
	if (close(fd) != 0 && rc == 0)
		rc = -errno;
	if (rc != 0)
		unlink(temp);
	return rc;
}

static int sync_folder_of(const char *path)
{
	char folder[PATH_MAX];

	snprintf(folder, sizeof(folder), "%s", path);
	char *slash = strrchr(folder, '/');
	if (slash == NULL)
		snprintf(folder, sizeof(folder), ".");
	else
		slash[slash == folder] = '\0';
	int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	int rc = fsync(fd) != 0 ? -errno : 0;
	close(fd);
	return rc;
}

/* Put the text at path. If writer is NULL, fail if the file exists. Nodes that
 * share a key file may write it at the same time, so each writer has its own
 * temporary file. */
static int put_key_file(const char *path, const char *text, size_t len,
			const struct gossip_id *writer)
{
	char temp[PATH_MAX], id[1 + GOSSIP_ID_SIZE] = "";

	if (writer != NULL) {
		id[0] = '.';
		gossip_id_text(writer, id + 1);
	}
	int n = snprintf(temp, sizeof(temp), "%s%s.new", path, id);
	if (n < 0 || n >= PATH_MAX)
		return -ENAMETOOLONG;
	int rc = write_temp(temp, text, len);
	if (rc != 0)
		return rc;
	if (writer != NULL)
		rc = rename(temp, path) != 0 ? -errno : 0;
	else
		rc = link(temp, path) != 0 ? -errno : 0;
	if (rc != 0 || writer == NULL)
		unlink(temp);
	return rc == 0 ? sync_folder_of(path) : rc;
}

struct save {
	char path[PATH_MAX];
	struct gossip_id writer;
	char text[SEAL_FILE_MAX];
	size_t len;
};

static int save(const void *arg)
{
	const struct save *s = arg;
	char real[PATH_MAX];

	/* Replace the file that a symbolic link points to, not the link. */
	return put_key_file(realpath(s->path, real) != NULL ? real : s->path,
			    s->text, s->len, &s->writer);
}

int keyring_save(const char *path, const struct gossip_id *writer,
		 const struct seal_key *keys, size_t n)
{
	struct save s;

	memset(&s, 0, sizeof(s)); /* apart_run() compares all bytes */
	s.writer = *writer;
	int len = snprintf(s.path, sizeof(s.path), "%s", path);

	if (len < 0 || (size_t)len >= sizeof(s.path))
		return -ENAMETOOLONG;
	s.len = seal_file_make(keys, n, s.text);
	int rc = apart_run(save, &s, sizeof(s));

	seal_wipe(s.text, sizeof(s.text));
	return rc;
}

/* ---- New keys ---- */

int gossip_keygen(char text[GOSSIP_KEYFILE_SIZE])
{
	struct seal_key key;
	int rc = seal_key_make(&key);

	if (rc != 0)
		return rc;
	size_t len = seal_file_make(&key, 1, text);
	text[len] = '\0';
	seal_key_wipe(&key);
	return 0;
}

int gossip_keygen_file(const char *path, char errmsg[GOSSIP_ERRMSG_SIZE])
{
	char text[GOSSIP_KEYFILE_SIZE];
	int rc = gossip_keygen(text);

	if (rc != 0)
		return gossip_refuse(errmsg, rc,
				     "cannot create a secret key, because the "
				     "random number generator is unavailable");
	rc = put_key_file(path, text, strlen(text), NULL);
	seal_wipe(text, sizeof(text));
	if (rc == -EEXIST)
		return gossip_refuse(errmsg, rc,
				     "the file '%.300s' exists already", path);
	if (rc != 0)
		return gossip_refuse(errmsg, rc,
				     "cannot create the key file '%.300s': %s",
				     path, strerror(-rc));
	return 0;
}
