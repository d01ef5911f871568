/* SPDX-License-Identifier: MIT */
#include "fs/daemon/exitcode.h"

#include <errno.h>
#include <sysexits.h>

int exitcode_of(int rc)
{
	switch (rc) {
	case -EACCES:
	case -EPERM:
		return EX_NOPERM;
	case -EBUSY:
	case -EEXIST:
	case -EINVAL:
	case -ENOKEY:
	case -ENOTDIR:
	case -ENOENT:
	case -EUCLEAN:
	case -EXDEV:
	case -ESTALE:
	case -EROFS:
		return EX_CONFIG;
	case -EAGAIN:
	case -ETIMEDOUT:
	case -EADDRINUSE:    /* another program may end */
	case -EADDRNOTAVAIL: /* the network may still be starting */
		return EX_TEMPFAIL;
	default:
		return EX_OSERR;
	}
}
