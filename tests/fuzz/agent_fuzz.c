/* SPDX-License-Identifier: MIT */
/* libFuzzer on what a caller and its agents say to each other: what was read can
 * be written, and is read again. */
#include "fs/cli/batch/hosts/frames.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

union message {
	struct job job;
	struct report report;
	struct probe probe;
	struct start start;
};

static void code(struct codec *c, enum frame type, union message *m)
{
	if (type == FRAME_JOB)
		message_job(c, &m->job);
	else if (type == FRAME_REPORT)
		message_report(c, &m->report);
	else if (type == FRAME_PROBE)
		message_probe(c, &m->probe);
	else
		message_start(c, &m->start);
}

static void check_frame(enum frame type, struct bytes_in body)
{
	union message *m = calloc(2, sizeof(*m));
	struct codec first = {.in = body};
	struct buf b = {0};

	if (m == NULL)
		abort();
	code(&first, type, &m[0]);
	if (!first.in.bad) {
		code(&(struct codec){.out = &b}, type, &m[0]);
		struct codec again = {.in = bytes_in_of(b.base, b.len)};

		code(&again, type, &m[1]);
		if (again.in.bad || bytes_left(&again.in) > 0)
			abort();
	}
	for (size_t i = 0; i < 2 && type == FRAME_JOB; i++)
		job_finish(&m[i].job);
	free(b.base);
	free(m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct frames w = FRAMES_CLOSED;
	struct bytes_in body;
	enum frame type;

	buf_put(&w.received, data, size);
	while (frames_next(&w, &type, &body))
		check_frame(type, body);
	frames_close(&w);
	return 0;
}
