/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/run/mark.h"

#include <errno.h>
#include <string.h>
#include <sys/xattr.h>
#include <sysexits.h>

#include "fs/cli/cli.h"

int mark_write(const char *dir, const char *value)
{
	return setxattr(dir, "user.ring.batch", value, strlen(value), 0) < 0
		       ? -errno
		       : 0;
}

int mark_queue(const char *dir, const char *value)
{
	int rc = mark_write(dir, value);

	if (rc == 0 || rc == -EBUSY)
		return rc;
	if (rc == -ENOSPC) /* a batch can go on without its mark */
		return 0;
	rc = cli_mount_error(dir, rc);
	int status = cli_status_of(rc);

	return status == EX_TEMPFAIL || status == EX_UNAVAILABLE ? rc : 0;
}
