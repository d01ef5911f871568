/* SPDX-License-Identifier: MIT */
/* remember WITNESS SERVER INDEX: make a stopped node remember that the server with this
 * hexadecimal Raft id has stored the log up to INDEX. */
#include <fcntl.h>

#include "ring/disk/witness.h"
#include "tests/unit/check.h"

int main(int argc, char **argv)
{
	struct witness w = WITNESS_NONE;
	struct timeline t;
	unsigned i = 0;

	check(argc == 4, "usage: remember WITNESS SERVER INDEX");
	w.fd = open(argv[1], O_RDWR | O_CLOEXEC);
	witness_read_timeline(&w, &t);
	while (i < TIMELINE_SERVERS &&
	       t.servers[i].server != strtoull(argv[2], NULL, 16))
		i++;
	check(i < TIMELINE_SERVERS, "%s does not know that server", argv[1]);
	t.servers[i].index = strtoull(argv[3], NULL, 10);
	witness_note_timeline(&w, &t);
	witness_leave(&w);
	return 0;
}
