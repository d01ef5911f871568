/* SPDX-License-Identifier: MIT */
/* The options for OpenSSH, and the meaning of its errors. */
#include "fs/cli/batch/ssh/openssh.h"

#include <string.h>

#include "tests/unit/check.h"

#define KEX	    "kex_exchange_identification: Connection closed by remote host\r\n"
#define PROXY_ENDED KEX "Connection closed by UNKNOWN port 65535\r\n"

static void expect(const char *errors, enum openssh_failure failure,
		   const char *cause)
{
	struct openssh_diagnosis d = openssh_diagnose(errors);

	check(d.failure == failure && span_take(&d.cause, cause), "%s", errors);
}

static void expect_option(const char *ssh, const char *option, bool is_passed)
{
	char *command = openssh_command(ssh);

	check((strstr(command, option) != NULL) == is_passed, "%s", command);
	free(command);
}

int main(void)
{
	expect("a@gate: Permission denied (publickey).\r\n" PROXY_ENDED,
	       OPENSSH_REFUSED, "a@gate");
	expect("Host key verification failed.\r\n" PROXY_ENDED, OPENSSH_REFUSED,
	       "Host key");
	expect("Received disconnect from ::1 port 22:2: Too many "
	       "authentication failures\r\nDisconnected from ::1 port 22\r\n",
	       OPENSSH_REFUSED, "Received");
	expect("sh: 1: exec: ssh: not found\n", OPENSSH_REFUSED, "sh: 1");
	ok("a permanent ssh failure is recognized in any line");

	expect(KEX "Connection closed by ::1 port 22\r\n" PROXY_ENDED,
	       OPENSSH_DROPPED, "Connection closed by ::1");
	expect("channel 0: open failed: connect failed: No route to "
	       "host\r\nstdio forwarding failed\r\n" PROXY_ENDED,
	       OPENSSH_UNREACHABLE, "channel 0");
	expect(".profile: x: Permission denied\nBroken pipe\n",
	       OPENSSH_UNREACHABLE, "Broken pipe");
	expect(PROXY_ENDED, OPENSSH_UNREACHABLE, "Connection closed");
	expect("\n.\n", OPENSSH_UNREACHABLE, "");
	ok("other ssh failures count as temporary");

	expect_option(NULL, "ClearAllForwardings", true);
	expect_option("/usr/bin/ssh -l ann -J gate", "ClearAllForwardings",
		      true);
	expect_option("ssh -CR 80:proxy:80", "ClearAllForwardings", false);
	expect_option("ssh -o RemoteForward=80", "ClearAllForwardings", false);
	expect_option("srun --nodelist", " -o ", false);
	ok("only forwardings in --ssh are kept; other programs get no options");
	return 0;
}
