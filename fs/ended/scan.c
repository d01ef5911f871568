/* SPDX-License-Identifier: MIT */
#include "fs/ended/scan.h"

#include "gossip/base/util.h"

/* The loop formats a page at once, so a larger one delays it. */
#define PAGE_BYTES (64u << 10)
/* Other requests wait during a step. Smaller steps cost more system calls. */
#define STEP_BYTES (4u << 20)

/* ---- The cursor ---- */

#define CURSOR_NUMBERS 12

static void list_cursor(struct ended_scan *s, uint64_t *out[CURSOR_NUMBERS])
{
	struct ended_progress *past = &s->search.past, *goal = &s->goal;
	uint64_t *const numbers[CURSOR_NUMBERS] = {
		&s->at.number,	&s->at.offset,	   &s->end.number,
		&s->end.offset, &past->serial,	   &past->lineage,
		&past->wall_us, &past->next_index, &goal->serial,
		&goal->lineage, &goal->wall_us,	   &goal->next_index};

	memcpy((void *)out, (const void *)numbers, sizeof(numbers));
}

static void load_cursor(struct ended_scan *s, const struct ended_files *files)
{
	uint64_t *numbers[CURSOR_NUMBERS];

	list_cursor(s, numbers);
	for (size_t i = 0; i < CURSOR_NUMBERS; i++)
		*numbers[i] = bytes_u64(&s->request.cursor);
	/* The files were numbered by an earlier daemon, so the rest becomes a gap. */
	if (s->end.number > files->number)
		s->end = (struct ended_place){0};
}

static void put_page(struct ended_scan *s, bool is_last)
{
	uint64_t *numbers[CURSOR_NUMBERS];
	size_t n = is_last ? 0 : CURSOR_NUMBERS;

	list_cursor(s, numbers);
	buf_u32(&s->page, (uint32_t)(n * sizeof(uint64_t)));
	for (size_t i = 0; i < n; i++)
		buf_u64(&s->page, *numbers[i]);
	buf_put(&s->page, s->items.base, s->items.len);
}

/* ---- The steps ---- */

static bool keep_index(void *index, const struct ended_block *b)
{
	*(uint64_t *)index = b->mark.at.index;
	return false;
}

/* Every record that has dropped its oldest ends begins with a gap, about which all members
 * are asked. They must not rewind over all of their files for that. */
static bool is_gap_in_older_half(const struct ended_scan *s,
				 const struct ended_files *files)
{
	uint64_t oldest = 0;

	if (s->request.gap.lineage == 0)
		return false;
	ended_files_read(files, &(struct ended_place){0}, s->end, keep_index,
			 &oldest);
	return s->request.gap.last < oldest / 2 + s->goal.next_index / 2;
}

static void begin(struct ended_scan *s, const struct ended_files *files)
{
	ended_search_init(&s->search, &s->request);
	s->phase = SCAN_READING;
	if (bytes_left(&s->request.cursor) > 0) {
		load_cursor(s, files);
		return;
	}
	/* Another node must not get ends that may be of another log. */
	if (s->request.gap.lineage != 0 && s->goal.serial == UINT64_MAX)
		return;
	s->end = ended_files_end(files);
	if (ended_search_can_rewind(&s->search) &&
	    !is_gap_in_older_half(s, files)) {
		s->phase = SCAN_REWINDING;
		s->at = s->end;
		s->window_bytes = ENDED_BLOCK_BYTES_MAX;
	}
}

static bool rewind_block(void *data, const struct ended_block *b)
{
	struct ended_scan *s = data;

	if (s->window_serial == 0)
		s->window_serial = b->serial;
	ended_search_rewind(&s->search, b);
	return true;
}

static void rewind_window(struct ended_scan *s, const struct ended_files *files)
{
	s->window_serial = 0;
	if (!ended_files_rewind(files, &s->at, s->window_bytes, rewind_block,
				s)) {
		s->phase = SCAN_READING;
	} else if (ended_search_is_rewound(&s->search)) {
		/* If that block is gone when it is read again, there will be a gap. */
		s->search.past.serial = s->window_serial - 1;
		s->phase = SCAN_READING;
	}
	s->n_bytes += s->window_bytes;
	s->window_bytes = least(4 * s->window_bytes, STEP_BYTES);
}

static bool search_block(void *data, const struct ended_block *b)
{
	struct ended_scan *s = data;

	ended_search_block(&s->search, b, &s->items);
	s->n_bytes += ENDED_HEAD_BYTES + bytes_left(&b->ends);
	return s->items.len < PAGE_BYTES && s->n_bytes < STEP_BYTES &&
	       !ended_search_is_complete(&s->search);
}

bool ended_scan_step(struct ended_scan *s, const struct ended_files *files)
{
	s->n_bytes = 0;
	if (s->phase == SCAN_NEW)
		begin(s, files);
	while (s->phase == SCAN_REWINDING && s->n_bytes < STEP_BYTES)
		rewind_window(s, files);
	if (s->phase == SCAN_REWINDING)
		return false;
	bool is_last =
		ended_files_read(files, &s->at, s->end, search_block, s) ||
		ended_search_is_complete(&s->search);

	if (is_last)
		ended_search_end(&s->search, &s->goal, &s->items);
	else if (s->items.len < PAGE_BYTES)
		return false;
	put_page(s, is_last);
	return true;
}

void ended_scan_finish(struct ended_scan *s)
{
	ended_search_finish(&s->search);
	free(s->items.base);
	free(s->page.base);
}
