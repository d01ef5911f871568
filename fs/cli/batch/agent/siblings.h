/* SPDX-License-Identifier: MIT */
/* What a new run does about this user's other batches on the host, whose work
 * directories are next to its own. */
#ifndef FS_CLI_BATCH_AGENT_SIBLINGS_H
#define FS_CLI_BATCH_AGENT_SIBLINGS_H

#include "fs/cli/batch/hosts/message.h"

/* Return whether the batch in workdir has unfinished items, and this host may run their
 * commands. That is assumed while its node has no quorum. */
bool siblings_is_working(const char *workdir, const char *queue);

/* Look for a batch of the series of job (series.h) that is working without a caller.
 * Returns whether there is one, and stores the name of its queue. */
bool siblings_find_detached(const char *workdir, const struct job *job,
			    char queue[NODE_NAME_SIZE]);

/* Remove the surplus batches of the series of job. */
void siblings_remove_surplus(const char *workdir, const struct job *job);

/* Stop the abandoned batches that have other base files in the directory of job, and
 * remove those files. A batch gets its files again when it is resumed. */
void siblings_release_files(const char *workdir, const struct job *job);

#endif
