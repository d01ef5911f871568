/* SPDX-License-Identifier: MIT */
/* A session of ctl: an open file through which records (fs/ctl/record.h) go in
 * both directions. A write does not wait for a commit. A read waits until there
 * is a record, so one thread copies what it reads into a pipe. The client does not
 * poll the file itself: poll(2) ignores its timeout while the daemon hangs.
 *
 * Functions that return int give 0 or a negative errno. Thread: the main one. */
#ifndef FS_CLI_CHANNEL_H
#define FS_CLI_CHANNEL_H

#include <pthread.h>
#include <stdatomic.h>

#include "fs/ctl/record.h"

/* Do not move an open channel: its thread has a pointer to it. */
struct channel {
	int fd;	  /* -1: closed */
	int news; /* for poll(2): readable when there are records */

	struct text in; /* a record that is not complete yet */
	pthread_t reader;
	int pipe;	  /* the write end of the pipe `news` */
	atomic_int error; /* why the thread has exited, or must exit */
};

#define CHANNEL_CLOSED ((struct channel){.fd = -1, .news = -1})

/* Open DIR/ctl, and write the line that says what kind of session this is. */
int channel_open(struct channel *s, const char *dir, const char *line);
void channel_close(struct channel *s);

/* Send all records, continuing after errors, and clear the buffer. Returns the
 * last error. */
int channel_send(const struct channel *s, struct text *records);

/* Call on_record for each record received so far, without blocking. on_record
 * must not close s. */
int channel_receive(struct channel *s,
		    void (*on_record)(void *data, const struct record *r),
		    void *data);

/* Send the records that request a listing to DIR/ctl, and call on_key for each key of
 * the reply. An upgrade aborts the reply. */
int channel_list(const char *dir, const char *request,
		 void (*on_key)(void *data, const struct record *r),
		 void *data);

/* Like channel_list(), but for a reply that has records besides `key`. Returns -ETIMEDOUT
 * when boot_ms() reaches end_ms. */
int channel_ask(const char *dir, const char *request, uint64_t end_ms,
		void (*on_record)(void *data, const struct record *r),
		void *data);

#endif
