/* SPDX-License-Identifier: MIT */
/* The hints that the verbs add to a refusal. A plain directory stands for the
 * mount. */
#include "fs/cli/ctl.h"
#include "fs/cli/reason.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "tests/unit/check.h"

static struct cli_mount mount;

/* Return whether the message about rc has the reason in it. */
static bool is_told(int rc, const char *reason)
{
	int said = memfd_create("said", 0), former = dup(STDERR_FILENO);
	char line[512] = "";

	dup2(said, STDERR_FILENO);
	ctl_refused(&mount, "claim", "k", rc);
	dup2(former, STDERR_FILENO);
	close(former);
	check(pread(said, line, sizeof(line) - 1, 0) > 0, "a message");
	close(said);
	check(strstr(line, strerror(-rc)) != NULL, "%s", line);
	return strstr(line, reason) != NULL;
}

/* Return whether the message about rc has a sentence with that code. */
static bool is_told_by(int rc, const char *code)
{
	const char *sentence = "in other words";
	int fd = openat(mount.fd, "status/json", O_WRONLY | O_CREAT, 0600);

	dprintf(fd, "{\"reason\": \"%s\", \"reason_code\": \"%s\"}", sentence,
		code);
	close(fd);
	bool is = is_told(rc, sentence);

	unlinkat(mount.fd, "status/json", 0);
	return is;
}

static void test_codes(void)
{
	check(!is_told_by(-EROFS, "serves"), "serves");
	check(!is_told_by(-EROFS, "memory"), "memory, but EROFS");
	check(is_told_by(-ENOSPC, "memory"), "memory");
	check(is_told_by(-ENOSPC, "store-full"), "store");
	check(is_told_by(-EROFS, "draining"), "draining");
	check(!is_told_by(-EAGAIN, "serves"), "serves, and EAGAIN");
	check(is_told_by(-EAGAIN, "later"), "a code of a later daemon");
	ok("the daemon's code decides whether a refusal comes with its reason");
}

static bool is_disk(const char *code)
{
	int fd = openat(mount.fd, "status/json", O_WRONLY | O_CREAT, 0600);
	struct reason reason;

	dprintf(fd, "{\"reason\": \"the disk\", \"reason_code\": \"%s\"}",
		code);
	close(fd);
	reason_read(mount.fd, &reason);
	unlinkat(mount.fd, "status/json", 0);
	return reason.is_disk;
}

static void test_disks(void)
{
	check(is_disk("disk-full"), "disk");
	check(is_disk("store-full"), "store");
	check(!is_disk("memory"), "memory");
	ok("the code tells a full disk, which may pass, from a full memory");
}

static void test_level(void)
{
	const char *sentence = "feature level 1 of 2; upgrade ringfs on n1, n2";
	int fd = openat(mount.fd, "status/json", O_WRONLY | O_CREAT, 0600);

	dprintf(fd, "{\"reason_code\": \"serves\", \"level_reason\": \"%s\"}",
		sentence);
	close(fd);
	check(is_told(-EPROTONOSUPPORT, sentence), "the level");
	check(!is_told(-EROFS, sentence), "another refusal");
	unlinkat(mount.fd, "status/json", 0);
	check(is_told(-EPROTONOSUPPORT, "try again"), "it has risen since");
	check_int(cli_status_of(-EPROTONOSUPPORT), 78);
	ok("a refusal for the feature level names the nodes to upgrade");
}

int main(void)
{
	const char *tmp = getenv("TMPDIR");
	char dir[256];

	snprintf(dir, sizeof(dir), "%s/ctl_test.XXXXXX",
		 tmp != NULL ? tmp : "/tmp");
	check(mkdtemp(dir) != NULL, "%s", dir);
	mount = (struct cli_mount){.dir = dir, .fd = open(dir, O_PATH)};
	mount.keys_fd = mount.fd;
	check_int(mkdirat(mount.fd, "status", 0700), 0);
	test_codes();
	test_disks();
	test_level();
	unlinkat(mount.fd, "status", AT_REMOVEDIR);
	check_int(rmdir(dir), 0);
	return 0;
}
