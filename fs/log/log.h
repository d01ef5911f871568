/* SPDX-License-Identifier: MIT */
/* The daemon's log: one line per record, to stderr, or to the file `log` in the
 * state directory when in the background. As text, a line is
 * "2026-11-21T04:05:06.789Z warning: sentence", or under journald
 * "<4>sentence"; as JSON, it is an object. */
#ifndef FS_LOG_LOG_H
#define FS_LOG_LOG_H

#include <stdbool.h>
#include <stddef.h>

enum log_level {
	LOG_LEVEL_ERROR = 3,
	LOG_LEVEL_WARNING,
	LOG_LEVEL_NOTICE,
	LOG_LEVEL_INFO,
	LOG_LEVEL_DEBUG
};

void log_set(enum log_level level, bool json);

/* Redirect stderr to the file at path, which is created with mode 0600, or
 * appended to. Symbolic links are not followed. When the file would exceed
 * LOG_FILE_MAX, it is renamed to path.1, replacing the former one, and a new
 * file is begun. 0 or a negative errno. */
#define LOG_FILE_MAX (16u << 20)
int log_open(const char *path);

/* Redirect the stderr of the calling thread to the file of log_open(), if there
 * is one. This is for threads with another descriptor table. */
void log_follow(void);

/* Reopen the log file, because it was moved away or emptied. Does nothing if
 * stderr is not a file from log_open(). */
void log_reopen(void);

/* Let a separate thread write the log from now on, so that a pipe without a
 * reader, or a hanging disk, blocks only that thread. Lines that do not fit
 * into its buffer are counted and dropped. */
void log_begin(void);

/* Write the buffered lines, for at most a second. Later lines are written
 * directly; if the writer hangs, they are never written. */
void log_end(void);

/* Log a line. If the same line was logged in the last 10 s, it is only
 * counted. */
void log_error(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_warning(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_info(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_debug(const char *format, ...) __attribute__((format(printf, 1, 2)));
void log_line(int level, const char *line); /* not a format */

/* Log a warning that may name keys or files of a queue. Every user of the mount
 * can read the log, so all such messages must go through this function.
 *
 * private_queue is the result of tree_private_queue(). Unless it is NULL, every
 * string argument is logged as "(private)", and the queue's name is appended.
 * Unless rc is 0, the text of that negative errno is appended. */
void log_warning_in(const char *private_queue, int rc, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

/* Return the level called word (error, warning, notice, info, debug), or -1. */
int log_level_of(const char *word);

/* Return a copy of the last lines (at most 64 KiB), for status/log. It has *len
 * bytes; free() releases it. */
char *log_tail(size_t *len);

#endif
