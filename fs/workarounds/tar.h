/* SPDX-License-Identifier: MIT */
/* Tells from the options of tar(1) why it may remove a file. Pure. */
#ifndef FS_WORKAROUNDS_TAR_H
#define FS_WORKAROUNDS_TAR_H

#include <stddef.h>

enum tar_mode {
	TAR_EXTRACTS = 1, /* it removes files to replace them */
	TAR_DELETES = 2,  /* it removes files for good */
};

/* Each takes len bytes in the format of /proc/PID/cmdline, followed by a NUL, and
 * returns a set of enum tar_mode. The second modifies the bytes. */
unsigned tar_modes_of_arguments(const char *strings, size_t len);
unsigned tar_modes_of_environment(char *strings, size_t len);

#endif
