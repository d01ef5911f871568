/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/ssh/openssh.h"

#include <fnmatch.h>
#include <string.h>

#include "gossip/base/util.h"

/* ---- Options ---- */

static const char options[] =
	/* Like scp, ignore the settings that are meant for interactive use. */
	" -T -x -o RemoteCommand=none -o PermitLocalCommand=no"
	/* Use a shared connection, but never offer one: the user's other
	 * sessions would end together with ours. */
	" -o ControlMaster=no"
	/* With ControlPersist, ssh discards the errors of a jump host. */
	" -o ControlPersist=no"
	/* Never prompt or hang: many logins run at once, even in mid-batch. */
	" -o BatchMode=yes -o ConnectTimeout=10"
	/* LogLevel=QUIET would hide that a login was refused. */
	" -o LogLevel=ERROR";

static bool is_openssh(const char *ssh)
{
	size_t len = strcspn(ssh, " \t");

	return len >= 3 && strncmp(ssh + len - 3, "ssh", 3) == 0 &&
	       (len == 3 || ssh[len - 4] == '/');
}

static bool asks_for_forwarding(const char *ssh)
{
	return fnmatch("* -*([46ACgqv])[LRDw]*", ssh, FNM_EXTMATCH) == 0 ||
	       fnmatch("*@(local|remote|dynamic)forward*", ssh,
		       FNM_EXTMATCH | FNM_CASEFOLD) == 0;
}

/* ssh uses the first value of each option, so those in --ssh override ours.
 * ClearAllForwardings is different: it also cancels an earlier -L or -R. */
char *openssh_command(const char *ssh)
{
	if (ssh == NULL)
		ssh = "ssh";
	if (!is_openssh(ssh))
		return xasprintf("exec %s \"$1\" sh", ssh);
	return xasprintf(
		"exec %s%s%s \"$1\" sh", ssh, options,
		asks_for_forwarding(ssh) ? "" : " -o ClearAllForwardings=yes");
}

/* ---- Errors ---- */

#define NEEDS_KEY                                                              \
	"; ssh must log in without asking: see ssh-copy-id(1) and ssh-add(1)"

#define SEE_CAUSE "; to see the cause, run: ssh -v HOST true"

/* Patterns for the lines of ssh's stderr; the first match applies. The line
 * with the highest rank is reported as the cause. That is often not the last
 * line: after the error of a jump host, ssh also reports that its proxy has
 * closed the connection. */
static const struct error_rule {
	const char *pattern;
	unsigned rank;
	enum openssh_failure failure;
	const char *remedy;
} error_rules[] = {
	{"*Host key verification failed*", 3, OPENSSH_REFUSED,
	 "; log in once with ssh, and check its host key"},
	{"*Permission denied (*", 3, OPENSSH_REFUSED, NEEDS_KEY},
	{"Permission denied*", 3, OPENSSH_REFUSED, NEEDS_KEY},
	{"*Too many authentication*", 3, OPENSSH_REFUSED,
	 "; see IdentitiesOnly in ssh_config(5)"},
	{"*administratively prohibited*", 3, OPENSSH_REFUSED,
	 "; the jump host does not allow forwarding to this host"},
	{"*Your * has expired*", 3, OPENSSH_REFUSED, ""},
	{"*exec: *: not found", 3, OPENSSH_REFUSED,
	 "; install ssh, or name another with --ssh"},
	{"* UNKNOWN port 65535*", 0, OPENSSH_UNREACHABLE, SEE_CAUSE},
	{"Connection closed by * port *", 2, OPENSSH_DROPPED, ""},
	{"Connection reset by * port *", 2, OPENSSH_DROPPED, ""},
	{"???_exchange_identification: *", 0, OPENSSH_UNREACHABLE, SEE_CAUSE},
	{"stdio forwarding failed", 0, OPENSSH_UNREACHABLE, ""},
	{"Disconnected from *", 0, OPENSSH_UNREACHABLE, ""},
	{"Warning: Permanently added *", 0, OPENSSH_UNREACHABLE, ""},
	{"*Permission denied*", 1, OPENSSH_REFUSED, ""},
	{"*", 1, OPENSSH_UNREACHABLE, ""},
};

static const struct error_rule *find_error_rule(struct span line)
{
	char *text = span_copy(line);
	const struct error_rule *error_rule = error_rules;

	while (fnmatch(error_rule->pattern, text, 0) == FNM_NOMATCH)
		error_rule++;
	free(text);
	return error_rule;
}

struct openssh_diagnosis openssh_diagnose(const char *errors)
{
	struct openssh_diagnosis d = {OPENSSH_UNREACHABLE, {"", 0}, ""};
	unsigned rank = 0;

	for (const char *at = errors; *at != '\0'; at += strspn(at, "\r\n")) {
		struct span line = {at, strcspn(at, "\r\n")};

		at += line.len;
		while (line.len > 0 && strchr(" .", line.at[line.len - 1]))
			line.len--;
		const struct error_rule *error_rule = find_error_rule(line);

		if (line.len == 0 || error_rule->rank < rank)
			continue;
		rank = error_rule->rank;
		d = (struct openssh_diagnosis){error_rule->failure, line,
					       error_rule->remedy};
	}
	return d;
}
