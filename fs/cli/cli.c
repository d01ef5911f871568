/* SPDX-License-Identifier: MIT */
#include "fs/cli/cli.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>
#include <sysexits.h>
#include <unistd.h>
#include <dirent.h>
#include <limits.h>

#include "fs/cli/denied.h"
#include "fs/daemon/config/cmdline.h"
#include "fs/daemon/mount/mounts.h"
#include "fs/daemon/mount/starting.h"
#include "fs/text/item.h"
#include "fs/text/quote.h"
#include "gossip/base/duration.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "ring/ring.h"

void cli_say(const char *verb, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	quote_vsay(verb, format, args);
	va_end(args);
}

int (*cli_on_usage)(void);

void cli_exit_usage(void)
{
	exit(cli_on_usage != NULL ? cli_on_usage() : EX_USAGE);
}

void cli_usage(const char *verb, const char *format, ...)
{
	va_list args;

	va_start(args, format);
	quote_vsay(verb, format, args);
	va_end(args);
	cmdline_hint(verb);
	cli_exit_usage();
}

int cli_status_of(int rc)
{
	switch (-rc) {
	case 0:
		return EX_OK;
	case EEXIST:
	case EREMOTE:
	case ENOENT:
	case ESRCH: /* a dependency does not exist */
	case ESTALE:
	case EBUSY:
		return 1; /* a definite "no" */
	case EROFS:
	case EAGAIN:
	case ETIMEDOUT:
	case EHOSTUNREACH:
	case ECONNRESET:
	case ENOLCK: /* an election that nobody can win here at the moment */
	case ENOSPC: /* a disk or the memory; but see cli_refused_at_limit() */
		return EX_TEMPFAIL;
	case EPERM:
	case EACCES:
		return EX_NOPERM;
	case EINVAL:
	case ENAMETOOLONG:
	case EFBIG:
		return EX_USAGE;
	case ENOTCONN:
	case ECONNABORTED: /* the daemon ended while we waited for it */
		return EX_UNAVAILABLE;
	case EPROTONOSUPPORT: /* the cluster's feature level is too low */
		return EX_CONFIG;
	default:
		return EX_OSERR;
	}
}

static char found_dir[PATH_MAX];

void cli_remember_mount(const char *dir)
{
	snprintf(found_dir, sizeof(found_dir), "%s", dir);
}

const char *cli_why_disconnected(void)
{
	const char *why = found_dir[0] != '\0' ? starting_ask(found_dir) : NULL;

	if (why == NULL)
		why = service_why_no_daemon(found_dir);
	return why != NULL ? why
			   : "the daemon is dead, or still starting in another "
			     "network namespace; if it is dead, start it "
			     "as before, with its service, 'ringfs up' or "
			     "'ringfs mount'; or remove this mount with "
			     "'ringfs umount'";
}

int cli_refused(const char *verb, const char *key, int rc, const char *hint)
{
	assert(rc < 0);
	if (hint[0] == '\0' && cli_status_of(rc) == EX_UNAVAILABLE)
		cli_say(verb, "'%s': %s (%s)", key, strerror(-rc),
			cli_why_disconnected());
	else
		cli_say(verb, "'%s': %s%s", key, denied_strerror(rc), hint);
	return cli_status_of(rc);
}

int cli_refused_at_limit(const char *verb, const char *key, const char *hint)
{
	cli_refused(verb, key, -ENOSPC, hint);
	return EX_OSERR;
}

void cli_put(const char *verb, const char *bytes, size_t n)
{
	int rc = write_all(STDOUT_FILENO, bytes, n);

	if (rc == 0)
		return;
	cli_say(verb, "cannot write the answer: %s", strerror(-rc));
	exit(EX_OSERR);
}

char *cli_printable(const char *s)
{
	return quote_string(s);
}

void cli_print_name(const char *name, size_t n)
{
	struct text quoted = {0};

	if (n > 0 && isatty(STDOUT_FILENO)) {
		quote_add(&quoted, name, n);
		name = quoted.base;
		n = quoted.len;
	}
	fwrite(name, 1, n, stdout);
	text_finish(&quoted);
}

/* ---- Reading ---- */

/* Make x a string. Returns rc. */
static int terminate(struct text *x, int rc)
{
	text_add(x, "", 1);
	x->len--;
	return rc;
}

int cli_read_fd(int fd, struct text *out)
{
	char piece[1 << 16];
	ssize_t n;
	int rc = 0;

	while (rc == 0 && (n = read(fd, piece, sizeof(piece))) != 0)
		if (n > 0)
			text_add(out, piece, (size_t)n);
		else if (errno != EINTR)
			rc = -errno;
	return terminate(out, rc);
}

int cli_read_file(int dir_fd, const char *path, struct text *out)
{
	int fd = openat(dir_fd, path, O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return terminate(out, -errno);
	int rc = cli_read_fd(fd, out);
	close(fd);
	return rc;
}

int cli_read_xattr(int dir_fd, const char *path, const char *name,
		   struct text *out)
{
	char value[XATTR_SIZE_MAX];
	/* There is no getxattrat(), so name the file through the descriptor's
	 * path. */
	char *at = path[0] == '/'
			   ? xstrdup(path)
			   : xasprintf("/proc/self/fd/%d/%s", dir_fd, path);
	char *full = name != NULL ? xasprintf("user.ring.%s", name)
				  : xstrdup("user.ring");
	/* The kernel clears a buffer of this size, and most values are short. */
	ssize_t n = lgetxattr(at, full, value, 1024);

	if (n < 0 && errno == ERANGE)
		n = lgetxattr(at, full, value, sizeof(value));
	int rc = n < 0 ? -errno : 0;

	if (path[0] == '/')
		rc = cli_mount_error(path, rc);
	text_add(out, value, n > 0 ? (size_t)n : 0);
	free(full);
	free(at);
	return terminate(out, rc);
}

int cli_read_fact(int dir_fd, const char *key, const char *name,
		  struct text *out)
{
	char *path = cli_key_path(dir_fd, key);
	int rc = cli_read_xattr(dir_fd, path, name, out);

	free(path);
	return rc;
}

int cli_read_place(const struct cli_mount *m, int keys_fd, const char *key,
		   struct text *out)
{
	if (m->queue == NULL)
		return cli_read_route(keys_fd, key, out);
	char *path = cli_path_in("keys", key);
	int rc = cli_read_xattr(keys_fd, path, "holder", out);

	free(path);
	return rc == -ENODATA || (rc == 0 && out->len == 0) ? -ENOENT : rc;
}

int cli_read_route(int dir_fd, const char *key, struct text *out)
{
	static const char peers[] = "../peers/";
	char target[sizeof(peers) + RING_NAME_MAX] = "";
	char *path = cli_path_in("route", key);
	ssize_t n = readlinkat(dir_fd, path, target, sizeof(target) - 1);
	int rc = n < 0 ? -errno : 0;

	free(path);
	if (rc == 0 && strncmp(target, peers, strlen(peers)) == 0)
		text_puts(out, target + strlen(peers));
	return terminate(out, rc);
}

long long cli_read_number(int dir_fd, const char *path)
{
	struct text text = {0};
	int rc = cli_read_file(dir_fd, path, &text);
	long long n = rc < 0 ? rc : strtoll(text.base, NULL, 10);

	text_finish(&text);
	return n;
}

int cli_visit(const char *dir, const char *folder,
	      void (*on_name)(void *data, const char *name), void *data)
{
	char *path = xasprintf("%s/%s", dir, folder);
	DIR *d = opendir(path);
	int rc = d == NULL ? cli_mount_error(path, -errno) : 0;

	free(path);
	if (d == NULL)
		return rc;
	for (const struct dirent *e; errno = 0, (e = readdir(d)) != NULL;)
		if (e->d_name[0] != '.') /* no key's name begins with a dot */
			on_name(data, e->d_name);
	rc = -errno;
	closedir(d);
	return rc;
}

struct listing {
	char **names;
	size_t n, cap;
};

static void add_to_listing(void *data, const char *name)
{
	struct listing *l = data;

	l->names = xgrown(l->names, l->n + 1, &l->cap, sizeof(*l->names));
	l->names[l->n++] = xstrdup(name);
	l->names[l->n] = NULL;
}

int cli_list(const char *dir, const char *folder, char ***names, size_t *n)
{
	struct listing l = {.names = xcalloc(1, sizeof(*l.names))};
	int rc = cli_visit(dir, folder, add_to_listing, &l);

	*names = l.names;
	*n = l.n;
	return rc;
}

void cli_list_free(char **names, size_t n)
{
	for (size_t i = 0; i < n; i++)
		free(names[i]);
	free(names);
}

bool cli_is_state(const char *dir, const char *word)
{
	char *path = xasprintf("%s/status/state", dir);
	struct text text = {0};

	cli_read_file(-1, path, &text);
	text.base[strcspn(text.base, "\n")] = '\0';
	bool is = strcmp(text.base, word) == 0;

	text_finish(&text);
	free(path);
	return is;
}

const char *cli_fact_in(const char *facts, const char *name, int *len)
{
	size_t n = strlen(name);

	while (strncmp(facts, name, n) != 0 || facts[n] != ' ') {
		facts = strchr(facts, '\n');
		if (facts == NULL) {
			*len = 0;
			return "";
		}
		facts++;
	}
	*len = (int)strcspn(facts + n + 1, "\n");
	return facts + n + 1;
}

uint64_t cli_number_in(const char *facts, const char *name)
{
	int len;

	return strtoull(cli_fact_in(facts, name, &len), NULL, 10);
}

/* ---- Keys and ctl ---- */

/* This opens status/, since an open recover/ means that workers wait. */
int cli_catch_up(const char *dir)
{
	char *path = xasprintf("%s/status", dir);
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rc = fd < 0 || TEMP_FAILURE_RETRY(fsync(fd)) < 0
			 ? cli_mount_error(path, -errno)
			 : 0;

	if (fd >= 0)
		close(fd);
	free(path);
	return rc;
}

char *cli_path_in(const char *folder, const char *key)
{
	char room[ITEM_NAME_SIZE];

	return xasprintf("%s/%s", folder, item_name(key, room));
}

/* An incomplete key is only in parked/. Any other parked key stays in keys/ if it is retried. */
char *cli_key_path(int dir_fd, const char *key)
{
	static const char *const folders[] = {"done", "keys", "parked"};

	for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
		char *path = cli_path_in(folders[i], key);

		if (faccessat(dir_fd, path, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
			return path;
		free(path);
	}
	return cli_path_in("keys", key);
}

int cli_write_ctl(int dir_fd, const char *line)
{
	int fd = openat(dir_fd, "ctl", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return -errno;
	char *text = xasprintf("%s\n", line);
	int rc = write_all(fd, text, strlen(text));
	free(text);
	close(fd);
	return rc;
}

const char *cli_key_flaw(const char *key)
{
	_Static_assert(RING_NAME_MAX == 255, "see the last sentence");
	if (key[0] == '\0')
		return "the name is empty";
	if (strchr(key, '/') != NULL)
		return "a name cannot contain a slash";
	if (key[0] == '.')
		return "a name cannot begin with a dot";
	if (strlen(key) > RING_NAME_MAX)
		return "a name cannot be longer than 255 bytes";
	return NULL;
}

void cli_check_key(const char *verb, const char *key)
{
	const char *flaw = cli_key_flaw(key);

	if (flaw != NULL && (key[0] == '\0' || strlen(key) > RING_NAME_MAX))
		cli_usage(verb, "%s", flaw);
	if (flaw != NULL)
		cli_usage(verb, "'%s': %s", key, flaw);
}

void cli_check_item(const char *verb, const char *item)
{
	const char *flaw = item_flaw(item);

	if (flaw != NULL)
		cli_usage(verb, "%s", flaw);
}

int cli_read_policy(const char *keys_dir, enum ring_policy p, uint64_t *value)
{
	char why[RING_ERRMSG_SIZE];
	struct text text = {0};
	uint64_t parsed = 0;
	int rc = cli_read_xattr(-1, keys_dir, ring_policy_names[p], &text);

	if (rc == 0)
		rc = ring_policy_parse(p, text.base, &parsed, why);
	if (rc == 0)
		*value = parsed;
	text_finish(&text);
	return rc;
}

/* Return the cluster's --keep, or UINT64_MAX if it cannot be read. */
static uint64_t read_default_keep_s(const struct cli_mount *m)
{
	uint64_t keep_s = UINT64_MAX;
	struct text text = {0};

	if (cli_read_file(m->fd, "status/limits", &text) == 0)
		keep_s = cli_number_in(text.base, "keep_s");
	text_finish(&text);
	return keep_s;
}

uint64_t cli_keep_s(const struct cli_mount *m)
{
	uint64_t keep_s = UINT64_MAX;

	if (cli_read_policy(m->keys_dir, RING_POLICY_KEEP, &keep_s) != 0 &&
	    m->queue == NULL)
		return read_default_keep_s(m);
	return keep_s;
}

int cli_check_keep(const char *verb, const struct cli_mount *m)
{
	if (cli_keep_s(m) != 0)
		return EX_OK;
	if (m->queue == NULL) {
		cli_say(verb,
			"this cluster does not keep finished keys%s; "
			"try: ringfs queue / keep=1d",
			read_default_keep_s(m) == 0
				? ": it was started with --keep 0"
				: "");
		return EX_CONFIG;
	}
	char *queue = quote_argument_string(m->queue);

	cli_say(verb,
		"the queue does not keep finished keys; try: ringfs queue "
		"%s%s keep=1d",
		m->queue[0] == '-' ? "-- " : "", queue);
	free(queue);
	return EX_CONFIG;
}
