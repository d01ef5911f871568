/* SPDX-License-Identifier: MIT */
#include "fs/cli/nodes.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/cli/no_ring.h"
#include "fs/cli/proc.h"
#include "fs/status/word.h"
#include "fs/text/json.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "gossip/base/utf8.h"

#define CHECK_MS 100

/* ---- Reading from a daemon that may hang ---- */

/* Runs in the child. It may hang for as long as the daemon does, even if it is
 * killed, so it must not keep our output open: whoever reads that would wait
 * for its end. */
static _Noreturn void ask(const struct cli_mount *m, const char *path, int fd)
{
	struct text text = {0};

	close(STDOUT_FILENO);
	close(STDERR_FILENO);
	int rc = cli_read_file(m->fd, path, &text);
	if (write_all(fd, (const char *)&rc, sizeof(rc)) == 0)
		write_all(fd, text.base, text.len);
	_exit(0);
}

/* Read fd to its end. Count checks instead of reading the clock, so that the time for
 * which this process is suspended does not count against the daemon. */
static int collect(int fd, int wait_ms, struct text *out)
{
	char piece[4096];

	while (wait_ms > 0) {
		struct pollfd p = {.fd = fd, .events = POLLIN};
		if (poll(&p, 1, CHECK_MS) <= 0) {
			wait_ms -= CHECK_MS;
			continue;
		}
		ssize_t n = read(fd, piece, sizeof(piece));
		if (n == 0)
			return 0;
		if (n > 0)
			text_add(out, piece, (size_t)n);
		else if (errno != EINTR)
			return -errno;
	}
	return -ETIMEDOUT;
}

/* Kill the child. If a hung daemon has begun to serve its request, it cannot be
 * killed: then leave it behind. */
static void end_child(pid_t child)
{
	kill(child, SIGKILL);
	for (int i = 0; i < 100 && waitpid(child, NULL, WNOHANG) == 0; i++)
		poll(NULL, 0, 2);
}

/* Read in a child process: while it waits for a stopped daemon it
 * can be killed, but not interrupted. */
int nodes_read_file(const struct cli_mount *m, const char *path, int wait_ms,
		    struct text *out)
{
	struct text got = {0};
	int fds[2], rc;

	if (pipe2(fds, O_CLOEXEC) < 0)
		return -errno;
	pid_t child = proc_fork();
	if (child < 0) {
		close(fds[0]);
		close(fds[1]);
		return child;
	}
	if (child == 0)
		ask(m, path, fds[1]);
	close(fds[1]);
	rc = collect(fds[0], wait_ms, &got);
	close(fds[0]);
	end_child(child);
	if (rc == 0 && got.len < sizeof(rc))
		rc = -EIO; /* the child was killed */
	else if (rc == 0)
		memcpy(&rc, got.base, sizeof(rc));
	if (rc == 0)
		text_add(out, got.base + sizeof(rc), got.len - sizeof(rc));
	text_finish(&got);
	/* The daemon died while it served the request. */
	return rc == -ECONNABORTED ? -ENOTCONN : rc;
}

int nodes_read_any(const struct cli_mount *m, int wait_ms, json_t **out)
{
	struct text text = {0};
	int rc = nodes_read_file(m, "status/json", wait_ms, &text);

	if (rc == 0) {
		*out = json_loadb(text.base == NULL ? "" : text.base, text.len,
				  0, NULL);
		rc = *out == NULL ? -EBADMSG : 0;
	}
	text_finish(&text);
	return rc;
}

bool nodes_is_starting(const json_t *document)
{
	return json_is_true(json_object_get(document, "starting"));
}

bool nodes_has_given_up(const json_t *document)
{
	return nodes_is_starting(document) &&
	       strcmp(nodes_word(document, "state"), "failed") == 0;
}

int nodes_read(const struct cli_mount *m, int wait_ms, json_t **out)
{
	int rc = nodes_read_any(m, wait_ms, out);

	if (rc != 0 || !nodes_is_starting(*out))
		return rc;
	rc = nodes_has_given_up(*out) ? -EIO : -EAGAIN;
	json_decref(*out);
	*out = NULL;
	return rc;
}

/* ---- Members of the document ---- */

int nodes_refused(const char *verb, const struct cli_mount *m, int rc)
{
	no_ring_explain(verb, "'%s': %s", m->dir,
			rc == -ETIMEDOUT  ? "the daemon does not answer"
			: rc == -ENOTCONN ? cli_why_disconnected()
			: rc == -EBADMSG  ? "status/json is not valid JSON"
			: rc == -ENOENT	  ? "no ringfs is mounted here"
					  : strerror(-rc));
	return rc == -ETIMEDOUT || rc == -ENOENT ? EX_UNAVAILABLE
						 : cli_status_of(rc);
}

int nodes_ask_any(const char *verb, const struct cli_mount *m, json_t **out)
{
	int rc = nodes_read_any(m, NODES_ASK_MS, out);

	return rc == 0 ? EX_OK : nodes_refused(verb, m, rc);
}

int nodes_ask(const char *verb, const struct cli_mount *m, json_t **out)
{
	int status = nodes_ask_any(verb, m, out);

	if (status != EX_OK || !nodes_is_starting(*out))
		return status;
	bool is_final = nodes_has_given_up(*out);

	cli_say(verb, "'%s': %s%s", m->dir,
		is_final ? "" : "not ready yet: ", nodes_word(*out, "reason"));
	json_decref(*out);
	*out = NULL;
	return is_final ? EX_UNAVAILABLE : EX_TEMPFAIL;
}

int nodes_check(const char *verb, const struct cli_mount *m)
{
	json_t *document = NULL;
	int status = nodes_ask(verb, m, &document);

	json_decref(document);
	return status;
}

long long nodes_number(const json_t *object, const char *name)
{
	return (long long)json_integer_value(json_object_get(object, name));
}

const char *nodes_word(const json_t *object, const char *name)
{
	const char *s = json_string_value(json_object_get(object, name));

	return s != NULL && s[0] != '\0' ? s : "-";
}

char *nodes_decode(const json_t *object, const char *member, const char *flag)
{
	const char *p = nodes_word(object, member);
	bool is_encoded = json_is_true(json_object_get(object, flag));
	char *name = xstrdup(p), *end = name;

	for (; *p != '\0'; p++) {
		if (is_encoded && *p == '%' && strnlen(p, 3) == 3) {
			*end++ = (char)strtoul((char[]){p[1], p[2], 0}, NULL,
					       16);
			p += 2;
		} else {
			*end++ = *p;
		}
	}
	*end = '\0';
	return name;
}

char *nodes_name(const json_t *node)
{
	return nodes_decode(node, "name", "name_encoded");
}

const char *nodes_state(const json_t *node)
{
	return word_of_member(nodes_word(node, "state"),
			      nodes_word(node, "reach"),
			      json_is_true(json_object_get(node, "draining")),
			      json_object_get(node, "stalled") != NULL,
			      json_is_true(json_object_get(node, "retired")));
}

void nodes_print(json_t *document)
{
	char *text = mem_check(json_dumps(
		mem_check(document), JSON_INDENT(2) | JSON_REAL_PRECISION(16)));

	/* jansson leaves DEL and C1 as they are, and a terminal obeys them. */
	for (const unsigned char *p = (unsigned char *)text; *p != '\0'; p++)
		if (*p >= 0x7f && utf8_is_control(p))
			printf("\\u%04X", *p == 0x7f ? *p : *++p);
		else
			putchar(*p);
	putchar('\n');
	free(text);
	json_decref(document);
}

json_t *nodes_string(const char *bytes, size_t n)
{
	struct text valid = {0};

	for (size_t i = 0, len = 0; i<n; i += len> 0 ? len : 1) {
		len = utf8_length((const unsigned char *)bytes + i, n - i);
		text_add(&valid, len > 0 ? bytes + i : "\xef\xbf\xbd",
			 len > 0 ? len : 3);
	}
	json_t *string = json_stringn(n > 0 ? valid.base : "", valid.len);

	text_finish(&valid);
	return string;
}

void nodes_set_bytes(json_t *object, const char *name, const char *bytes,
		     size_t n)
{
	bool encoded = !json_is_utf8(bytes, n);
	struct text safe = {0};
	char *flag = xasprintf("%s_encoded", name);

	for (size_t i = 0; i < n; i++) {
		unsigned char c = (unsigned char)bytes[i];
		if (encoded && (c <= ' ' || c >= 0x7f || c == '%'))
			text_printf(&safe, "%%%02X", c);
		else
			text_add(&safe, bytes + i, 1);
	}
	json_object_set_new(object, name, nodes_string(safe.base, safe.len));
	json_object_set_new(object, flag, json_boolean(encoded));
	text_finish(&safe);
	free(flag);
}
