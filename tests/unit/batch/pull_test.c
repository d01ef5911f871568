/* SPDX-License-Identifier: MIT */
/* How the caller of `map -S` pulls a large output from the host that has it. */
#include "fs/cli/batch/run/delivery.h"

#include "tests/unit/check.h"

static size_t n_stored;

static uint64_t store(const void *bytes, size_t n)
{
	(void)bytes;
	n_stored += n;
	return n_stored - n;
}

static struct plan_host hosts[] = {
	{.state = HOST_MEMBER, .report.own.name = "a"},
	{.state = HOST_MEMBER, .report.own.name = "b"}};
static struct plan plan = {.hosts = hosts, .n_hosts = 2};
static struct tasks tasks;
static struct delivery d = {.plan = &plan, .tasks = &tasks, .store = store};

static void begin_reader(void)
{
	struct buf body = {0};

	delivery_begin(&d, &body);
	free(body.base);
}

/* Returns the serial number of the request. */
static uint32_t pull(const char *node, size_t host)
{
	struct buf located = {0}, request = {0};

	buf_string(&located, node);
	check(delivery_pull(&d, bytes_in_of(located.base, located.len),
			    &request) == host,
	      "the host of %s", node);
	struct bytes_in in = bytes_in_of(request.base, request.len);
	uint32_t serial = bytes_u32(&in);

	free(located.base);
	free(request.base);
	return serial;
}

static void hear(uint32_t serial, const char *piece)
{
	struct buf b = {0};

	buf_u32(&b, serial);
	buf_put(&b, piece, strlen(piece));
	delivery_handle_frame(&d, FRAME_PULLED, bytes_in_of(b.base, b.len));
	free(b.base);
}

static void expect_receipt(uint32_t n_pulls, uint64_t n_bytes)
{
	struct buf b = {0};

	check(delivery_put_next_receipt(&d, FLOW_ALL, 0, &b), "no receipt");
	struct bytes_in in = bytes_in_of(b.base, b.len);

	bytes_take(&in, 5);
	check_int(bytes_u32(&in), n_pulls);
	check_int(bytes_u64(&in), n_bytes);
	free(b.base);
}

int main(void)
{
	begin_reader();
	uint32_t old = pull("b", 1);

	hear(old, "one");
	begin_reader();
	uint32_t serial = pull("b", 1);

	hear(old, "late");
	hear(old, "");
	hear(serial, "three");
	hear(serial, "");
	expect_receipt(1, 5);
	ok("output that was pulled for an earlier reader is ignored");
	serial = pull("b", 1);
	hear(serial, "ha");
	hosts[1].state = HOST_AWAY;
	expect_receipt(2, 2);
	hear(serial, "lf");
	check_int(n_stored, 10);
	ok("the reader continues where a lost host has stopped");
	pull("b", PLAN_NOBODY);
	expect_receipt(3, 0);
	ok("the reader fetches all output of a host that is not connected");
	return 0;
}
