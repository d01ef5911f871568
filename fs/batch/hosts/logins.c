/* SPDX-License-Identifier: MIT */
#include "fs/batch/hosts/logins.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "fs/text/quote.h"
#include "gossip/base/textfile.h"

#define JOBS_MAX   1024
#define FILE_BYTES (1 << 20)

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
	return NULL;
}

static void add_login(struct logins *l, const char *verb, struct span word)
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
		cli_usage(verb, "'%s': %s", text, error);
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

		add_login(l, verb, (struct span){at, len});
		at += len;
		if (at[0] == '\0' || at[1] == '\0')
			return;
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
		f.line.len = least(f.line.len, strcspn(f.line.at, "#"));
		char *list = span_copy(span_trim(f.line));

		if (list[0] != '\0')
			logins_add(l, verb, list);
		free(list);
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
