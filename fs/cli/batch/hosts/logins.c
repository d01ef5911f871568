/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/hosts/logins.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/text/quote.h"
#include "gossip/base/textfile.h"

#define JOBS_MAX   1024
#define FILE_BYTES (1 << 20)

/* Return whether the brackets of host, if any, enclose an IPv6 address. Others, as in
 * node[01-04], are the ranges and sections of other programs. */
static bool has_valid_brackets(const char *host)
{
	const char *open = host + strcspn(host, "[]");

	if (*open == '\0')
		return true;
	const char *end =
		open + 1 + strspn(open + 1, "0123456789abcdefABCDEF:.");

	if (*end == '%')
		end += strcspn(end, "[]");
	return *open == '[' &&
	       (open == host || strchr("@/", open[-1]) != NULL) &&
	       *end == ']' && memchr(open, ':', (size_t)(end - open)) != NULL &&
	       strpbrk(end + 1, "[]") == NULL;
}

/* Return why host is not a valid name, or NULL. Shell syntax is rejected,
 * because ssh may pass the name to a shell in a ProxyCommand. */
static const char *check_host_name(const char *host)
{
	if (host[0] == '\0')
		return "the host name is missing";
	if (host[0] == '-' || strstr(host, "@-") != NULL)
		return "the name of a host cannot begin with a dash";
	if (strlen(host) >= NODE_NAME_SIZE)
		return "a host name cannot be longer than 255 bytes";
	for (const char *c = host; *c != '\0'; c++)
		if (!isalnum((unsigned char)*c) &&
		    strchr("._-+@:%/[]", *c) == NULL)
			return "this is not a host name; options for ssh go "
			       "into --ssh 'ssh OPTION...'";
	if (!has_valid_brackets(host))
		return "brackets are only for an IPv6 address; name each host, "
		       "without ranges or sections";
	return NULL;
}

/* Messages begin with `where`. */
static void add_login(struct logins *l, const char *verb, const char *where,
		      struct span word)
{
	char *text = span_copy(span_trim(word));
	size_t n_digits = strspn(text, "0123456789");
	bool has_jobs = n_digits > 0 && text[n_digits] == '/';
	unsigned long n_jobs = has_jobs ? strtoul(text, NULL, 10) : 0;
	const char *host = has_jobs ? text + n_digits + 1 : text;
	const char *error = check_host_name(host);
	size_t i = 0;

	while (i < l->n && strcmp(l->at[i].host, host) != 0)
		i++;
	if (has_jobs && (n_jobs < 1 || n_jobs > JOBS_MAX))
		error = "the N of N/HOST must be 1 to 1024";
	if (i == LOGINS_MAX)
		error = "the limit is 1024 hosts";
	if (error != NULL)
		cli_usage(verb, "%s'%s': %s", where, text, error);
	if (i < l->n) {
		cli_say(verb, "'%s' is named twice, and counts once", host);
	} else {
		l->at = xgrown(l->at, l->n, &l->cap, sizeof(*l->at));
		l->at[l->n++] = (struct login){xstrdup(host), (unsigned)n_jobs};
	}
	free(text);
}

void logins_add(struct logins *l, const char *verb, const char *list)
{
	for (const char *at = list;; at++) {
		size_t len = strcspn(at, ",\n");

		add_login(l, verb, "", (struct span){at, len});
		at += len;
		if (at[0] == '\0' || at[1] == '\0')
			return;
	}
}

/* Add the hosts of a line without its comment. A spreadsheet pads rows with empty cells,
 * which in many languages it separates with semicolons. */
static void add_line(struct logins *l, const char *verb, const char *where,
		     struct span rest)
{
	for (rest = span_trim(rest);
	     rest.len > 0 && rest.at[rest.len - 1] == ';';
	     rest = span_trim(rest))
		rest.len--;
	while (rest.len > 0) {
		const char *comma = memchr(rest.at, ',', rest.len);
		struct span cell = {rest.at, comma != NULL
						     ? (size_t)(comma - rest.at)
						     : rest.len};

		if (span_trim(cell).len > 0)
			add_login(l, verb, where, cell);
		rest = span_after(rest, cell.len + (comma != NULL));
	}
}

void logins_add_file(struct logins *l, const char *verb, const char *path)
{
	static const struct textfile_limits limits = {.max_bytes = FILE_BYTES};
	char why[GOSSIP_ERRMSG_SIZE];
	struct text text = {0};
	struct textfile f;
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0 || textfile_read(fd, &limits, &text, why) < 0)
		cli_usage(verb, "%s: %s", path, fd < 0 ? strerror(errno) : why);
	close(fd);
	textfile_init(&f, (struct span){text.base, text.len});
	while (textfile_next(&f)) {
		if (textfile_flaw(f.line) != NULL)
			cli_usage(verb, "%s: line %u %s", path, f.number,
				  textfile_flaw(f.line));
		const char *comment = memchr(f.line.at, '#', f.line.len);
		char *where = xasprintf("%s, line %u: ", path, f.number);

		if (comment != NULL)
			f.line.len = (size_t)(comment - f.line.at);
		add_line(l, verb, where, f.line);
		free(where);
	}
	text_finish(&text);
	if (l->n == 0)
		cli_usage(verb, "%s: no host is listed", path);
}

void logins_finish(struct logins *l)
{
	for (size_t i = 0; i < l->n; i++)
		free(l->at[i].host);
	free(l->at);
	*l = (struct logins){0};
}

void logins_put_options(const struct logins *l, struct text *out)
{
	if (l->ssh == NULL)
		return;
	text_puts(out, " --ssh ");
	quote_for_shell(out, l->ssh);
}

void logins_name(const struct login *login, char name[NODE_NAME_SIZE])
{
	memset(name, 0, NODE_NAME_SIZE);
	if (strcmp(login->host, ":") == 0)
		gethostname(name, NODE_NAME_SIZE - 1);
	else
		snprintf(name, NODE_NAME_SIZE, "%s", login->host);
	for (char *c = name; *c != '\0'; c++)
		if (*c == '/' || *c == '%' || (*c == '.' && c == name))
			*c = '_';
}
