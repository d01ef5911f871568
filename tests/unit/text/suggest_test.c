/* SPDX-License-Identifier: MIT */
#include "fs/text/suggest.h"

#include <string.h>

#include "tests/unit/check.h"

static void check_best(const char *typed, const char *want)
{
	static const char *const names[] = {"queues", "queue", "status",
					    "submit", "work",  "key-file"};
	struct suggestion s = {.typed = typed};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		suggest_consider(&s, names[i]);
	const char *got = s.best != NULL ? s.best : "";

	check(strcmp(got, want) == 0, "'%s': got '%s'", typed, got);
}

int main(void)
{
	check_best("wrok", "work");
	check_best("wok", "work");
	check_best("worker", "work");
	check_best("STATUS", "status");
	check_best("stat", "status");
	check_best("sumbitt", "submit");
	check_best("keyfile", "key-file");
	check_best("queu", "queue");
	ok("a word with typing errors gets the closest name");

	check_best("", "");
	check_best("st", "");
	check_best("walk", "");
	check_best("summary", "");
	ok("a different word gets no suggestion");
	return 0;
}
