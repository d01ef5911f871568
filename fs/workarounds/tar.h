/* SPDX-License-Identifier: MIT */
/* Parses the options of tar(1), to determine why it may remove a file. No I/O. */
#ifndef FS_WORKAROUNDS_TAR_H
#define FS_WORKAROUNDS_TAR_H

#include <stddef.h>

enum tar_mode {
	TAR_EXTRACTS = 1, /* tar removes files to replace them */
	TAR_DELETES = 2,  /* tar removes files permanently */
};

/* Parse the contents of /proc/PID/cmdline or /proc/PID/environ, and return a bit mask
 * of enum tar_mode. strings has len bytes, followed by a NUL.
 * tar_modes_of_environment() modifies strings. */
unsigned tar_modes_of_arguments(const char *strings, size_t len);
unsigned tar_modes_of_environment(char *strings, size_t len);

#endif
