/* SPDX-License-Identifier: MIT */
/* Captures the stdout and stderr of a worker's commands. The output is read
 * from pipes, forwarded to the worker's own streams, and sent to the daemon for
 * storage.
 *
 * Nothing here waits for a reader or a disk. If either is slow, the pipes are
 * not read, so that the command waits. If the daemon takes nothing for
 * CAPTURE_STALL_MS, output is dropped instead, and its readers see the gap.
 * The output of a batch is not dropped: its commands wait for as long as the
 * daemon has no space for it (fs/output/pins.h).
 *
 * Thread: the main one of the worker. */
#ifndef FS_CLI_RUN_CAPTURE_H
#define FS_CLI_RUN_CAPTURE_H

#include <stddef.h>
#include <stdint.h>

#define CAPTURE_STALL_MS   10000
#define CAPTURE_LINGER_MS  2000
#define CAPTURE_TAIL_BYTES 2048

struct capture;	 /* the output of one command */
struct captures; /* all captures of a worker */

struct captures_config {
	const char *dir;   /* the mountpoint; borrowed */
	const char *queue; /* borrowed; NULL at the top level */
	bool keeps;	   /* store the output; else only stderr is a pipe */
	bool is_quiet;	   /* do not forward output */
};

/* Returns NULL and sets errno if no descriptor is available. */
struct captures *captures_create(const struct captures_config *config);
/* Forward the data that is in the pipes now, and free all captures. Accepts
 * NULL. */
void captures_destroy(struct captures *all);

/* Get the descriptor that is readable when captures_run() has work. */
int captures_fd(const struct captures *all);

/* Return whether the forwarded output ends in the middle of a line. */
bool captures_is_mid_line(const struct captures *all);

/* Why no new command may start. */
enum captures_pause {
	CAPTURES_NO_PAUSE,
	CAPTURES_UNRECEIVED, /* `map` must receive some results first */
	CAPTURES_DISK_LOW,
};
enum captures_pause captures_pause(const struct captures *all);

/* From now on, drop output that has waited for space for CAPTURE_STALL_MS. */
void captures_limit_waiting(struct captures *all);

/* Process pending output. Call this in each loop iteration, after capture_end()
 * and before capture_is_stored(). is_readable is the poll result for
 * captures_fd(). */
void captures_run(struct captures *all, bool is_readable);

/* Return when captures_run() must be called next; UINT64_MAX: never. */
uint64_t captures_due(const struct captures *all);

/* Create the pipes for the command of this attempt. fds receives the command's
 * stdout and stderr, or -1 for a stream that it inherits. The caller closes
 * them after starting the command. Returns NULL and sets errno if no descriptor
 * is available. */
struct capture *capture_begin(struct captures *all, uint64_t id,
			      uint32_t attempt, int fds[2]);

/* Continue under a new attempt number, after a daemon restart. */
void capture_resume(struct capture *c, uint32_t attempt);

/* Call this when the command has exited. A filter, as in `exec > >(tee log)`,
 * may still hold output. After a success, capturing therefore continues until
 * the pipes close, for at most CAPTURE_LINGER_MS. Later output is forwarded but
 * not stored. */
void capture_end(struct capture *c, bool has_succeeded);

/* Mark the output as incomplete, before capture_end(). Use this for a stopped
 * command whose key may still count as a success. */
void capture_cut(struct capture *c);

/* Return whether either pipe has not yet reached end of file. */
bool capture_is_open(const struct capture *c);

/* Set a line, which is copied, that ends the stored stderr of a batch's command
 * if its pipes stay open for too long. So it reaches every `map` that prints
 * the result, wherever the worker runs. */
void capture_set_late_warning(struct capture *c, const char *line);

/* Return whether the result of the command may be sent: the daemon has all of
 * its output, or will not get it. */
bool capture_is_stored(const struct capture *c);

/* Return the last CAPTURE_TAIL_BYTES of the command's stderr. The pointer is
 * valid until the next call into this module. */
const char *capture_tail(const struct capture *c, size_t *len);

/* Release the caller's reference to c, which may be NULL. The pipes are still
 * read while descendants have them open, to spare those a SIGPIPE. */
void capture_release(struct capture *c);

#endif
