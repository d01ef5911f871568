/* SPDX-License-Identifier: MIT */
#include "fs/cli/verb.h"

#include <errno.h>
#include <string.h>
#include <sysexits.h>

#include "fs/cluster/cluster.h"

static int run(struct cli *c)
{
	char errmsg[RING_ERRMSG_SIZE];
	bool to_stdout = c->n == 0 || strcmp(c->args[0], "-") == 0;
	int rc = cluster_keygen(to_stdout ? NULL : c->args[0], errmsg);

	if (rc == 0)
		return EX_OK;
	cli_say(c->verb, "%s", errmsg);
	return rc == -EACCES || rc == -EPERM ? EX_NOPERM
	       : rc == -EEXIST		     ? EX_CONFIG
					     : EX_OSERR;
}

const struct cli_verb verb_keygen = {
	.name = "keygen",
	.summary = "create a secret key for a cluster",
	.usage = "[FILE]",
	.about = "Create a new secret key for a cluster, and write it to FILE "
		 "or to stdout. FILE must not exist yet, and only its owner "
		 "can read it. All nodes of a cluster need the same key: copy "
		 "it to the file 'key' in the state directory, or name the "
		 "file with 'ringfs mount --key-file'. The node that starts a "
		 "cluster creates a key by itself.",
	.status = "0 success; 64 wrong usage; 71 system error; 77 permission "
		  "denied; 78 FILE already exists.",
	.examples = {"ringfs keygen ring.key",
		     "ringfs keygen | ssh n2 'umask 077; cat > ring.key'",
		     "ringfs keygen ring.key && ringfs mount --new --key-file "
		     "ring.key mnt"},
	.most = 1,
	.run = run,
};
