/* SPDX-License-Identifier: MIT */
/* The path of an attempt, which the daemon serves and `ringfs work` passes to its
 * commands. See fs/keys/attempt_dir.c. */
#ifndef FS_TEXT_ATTEMPT_PATH_H
#define FS_TEXT_ATTEMPT_PATH_H

#include <inttypes.h>

/* The directory of all attempts, in the root of each queue. */
#define ATTEMPTS_DIR ".attempts"

/* The directory of one attempt: the key's id, and the token with which the
 * attempt began. Copies of recover.sh take the token from the end of this name. */
#define ATTEMPT_NAME_FORMAT "%" PRIu64 "-%" PRIu64

/* The file in that directory has the name of the key. */
#define ATTEMPT_PATH_FORMAT ATTEMPTS_DIR "/" ATTEMPT_NAME_FORMAT "/%s"

/* After a daemon restart, a worker retakes its key with a new token. It then
 * sets this attribute on the new path, with the original token as the value. */
#define ATTEMPT_RESUMES "user.ring.resumes"

#endif
