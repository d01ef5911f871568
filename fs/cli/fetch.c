/* SPDX-License-Identifier: MIT */
#include "fs/cli/fetch.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "gossip/base/util.h"

#define ANSWER_BYTES (OUTPUT_PIECE_BYTES + OUTPUT_ANSWER_BYTES)

int fetch_open(const char *dir)
{
	char *path = xasprintf("%s/" OUTPUT_CTL, dir);
	int fd = open(path, O_RDWR | O_CLOEXEC);

	if (fd < 0)
		fd = cli_mount_error(path, -errno);
	free(path);
	return fd;
}

void fetch_init(struct fetch *f, const char *queue, const char *key,
		enum output_stream stream)
{
	struct output_query *q = &f->cursor.query;

	*f = (struct fetch){.cursor.query.stream = stream};
	snprintf(q->queue, sizeof(q->queue), "%s", queue != NULL ? queue : "");
	snprintf(q->key, sizeof(q->key), "%s", key);
}

void fetch_finish(struct fetch *f)
{
	text_finish(&f->bytes);
}

/* Send a message with n queries, and read the answers. They are valid until the
 * next call. */
static int send_queries(int fd, const struct buf *message, size_t n,
			struct bytes_in *answers)
{
	static char room[OUTPUT_READ_BYTES];

	if (write(fd, message->base, message->len) < 0)
		return -errno;
	/* Read no more than needed, because the kernel pins each page of the
	 * buffer. */
	ssize_t len = TEMP_FAILURE_RETRY(
		read(fd, room, least(n * ANSWER_BYTES + 1, sizeof(room))));

	if (len < 0)
		return -errno;
	*answers = bytes_in_of(room, (size_t)len);
	return 0;
}

static int apply_answer(struct fetch *f, struct bytes_in *answers)
{
	struct output_answer a;

	if (!output_get_answer(answers, &a))
		return -EPROTO;
	output_advance(&f->cursor, &a, &f->bytes);
	f->size = a.size;
	f->lacks_room = a.lacks_room;
	f->has_read_error = a.has_read_error;
	f->is_pinned = a.is_pinned;
	f->is_too_large = a.is_too_large;
	f->pressure = a.pressure;
	memcpy(f->node, a.node, strlen(a.node) + 1);
	return 0;
}

/* message already asks for the next piece of f. Add queries for the pieces that
 * follow it, and return how many were added. */
static size_t put_readahead_queries(const struct fetch *f, struct buf *message)
{
	struct output_query q = f->cursor.query;
	size_t n = 0;

	while (n + 1 < OUTPUT_READ_BYTES / ANSWER_BYTES &&
	       q.at + OUTPUT_PIECE_BYTES < f->size) {
		q.at += OUTPUT_PIECE_BYTES;
		output_put_query(message, &q);
		n++;
	}
	return n;
}

int fetch_next(int fd, struct fetch *const *all, size_t n)
{
	struct buf message = {0};
	struct bytes_in answers = {0};

	assert(n >= 1 && n <= OUTPUT_QUERIES_MAX);
	buf_u8(&message, OUTPUT_QUERY);
	for (size_t i = 0; i < n; i++)
		output_put_query(&message, &all[i]->cursor.query);
	size_t n_ahead = n == 1 ? put_readahead_queries(all[0], &message) : 0;
	uint64_t at = all[0]->cursor.query.at;
	int rc = send_queries(fd, &message, n + n_ahead, &answers);

	free(message.base);
	for (size_t i = 0; i < n && rc == 0; i++)
		rc = apply_answer(all[i], &answers);
	for (size_t i = 0; i < n_ahead && rc == 0; i++) {
		at += OUTPUT_PIECE_BYTES;
		if (all[0]->cursor.query.at != at) /* a short piece, or a gap */
			break;
		rc = apply_answer(all[0], &answers);
	}
	return rc;
}

bool fetch_locate(int fd, const struct fetch *f, struct bytes_in *location)
{
	struct output_query q = f->cursor.query;
	struct buf message = {0};
	struct bytes_in answers = {0};
	struct output_answer a;

	q.wants_location = true;
	buf_u8(&message, OUTPUT_QUERY);
	output_put_query(&message, &q);
	int rc = send_queries(fd, &message, 1, &answers);

	free(message.base);
	if (rc < 0 || !output_get_answer(&answers, &a))
		return false;
	*location = bytes_in_of(a.bytes, a.len);
	return a.is_location;
}

void fetch_skip(struct fetch *f, uint64_t n)
{
	f->cursor.query.at += n;
	f->cursor.is_at_end = f->cursor.query.at >= f->size;
}

#define QUOTA_NOTE                                                             \
	" (members of the mount's group have a quota: a quarter of "           \
	"--output-mib)"

char *fetch_error_message(const struct fetch *f)
{
	const struct output_query *q = &f->cursor.query;
	const char *node = f->node[0] != '\0' ? f->node : "a forgotten node";
	unsigned attempt = q->name.attempt;

	if (f->lacks_room && (f->cursor.state == OUTPUT_NOT_STORED ||
			      f->cursor.state == OUTPUT_PARTIAL))
		return xasprintf("%s could not keep the output of attempt %u: "
				 "the disk of its state directory has no room, "
				 "with less than 64 MiB free",
				 node, attempt);
	if (f->pressure == OUTPUT_CROWDED)
		return xasprintf(
			"the output of %" PRIu64
			" bytes does not fit on %s beside the unread results "
			"of other batches, and was truncated; resume those "
			"batches, or find them in queues/ and drop them: "
			"ringfs queue --remove --force QUEUE" QUOTA_NOTE,
			f->size, node);
	if (f->is_too_large)
		return xasprintf(
			"the output of %" PRIu64
			" bytes does not fit on %s, and was truncated; free "
			"disk space there, raise --output-mib, lower -j, or "
			"write the output to a file" QUOTA_NOTE,
			f->size, node);
	switch (f->cursor.state) {
	case OUTPUT_WHOLE:
	case OUTPUT_RUNNING:
		return xasprintf("attempt %u is running on %s", attempt, node);
	case OUTPUT_CUT:
		return xasprintf("attempt %u printed %" PRIu64
				 " bytes, and %s has dropped the middle of "
				 "that output; see --output-mib",
				 attempt, f->size, node);
	case OUTPUT_PARTIAL:
		return xasprintf(
			"the output of attempt %u is incomplete: its worker or "
			"%s has died or ran out of disk space, or the attempt "
			"lost its key while it ran",
			attempt, node);
	case OUTPUT_NO_KEY:
		return xstrdup("there is no such key, or it has expired");
	case OUTPUT_NO_ATTEMPT:
		return attempt == 0 ? xstrdup("it has not run yet")
				    : xasprintf("its history has no attempt %u",
						attempt);
	case OUTPUT_NOT_STORED:
		return xasprintf(
			"%s has no output of attempt %u: its worker "
			"kept none, it was dropped as the oldest, or "
			"lost in a crash, on a full disk or in a restore",
			node, attempt);
	case OUTPUT_NODE_DOWN:
		return xasprintf("the output of attempt %u is on %s, which is "
				 "down or cannot be reached",
				 attempt, node);
	default:
		return xasprintf("the output of attempt %u is on %s, which "
				 "does not answer, or cannot read it",
				 attempt, node);
	}
}
