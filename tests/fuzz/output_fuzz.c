/* SPDX-License-Identifier: MIT */
/* libFuzzer on the messages about output: whatever is accepted is within its
 * limits, and moves a cursor without harm. */
#include "fs/output/wire.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct output_cursor cursor = {0};
	struct text shown = {0};
	struct output_append append;
	struct output_query query;
	struct output_answer answer;
	struct bytes_in in = bytes_in_of(data, size);

	while (output_get_append(&in, &append))
		if (append.len > append.sizes[append.stream] ||
		    append.len > size)
			abort();
	in = bytes_in_of(data, size);
	while (output_get_query(&in, &query))
		if (query.stream >= OUTPUT_N_STREAMS ||
		    strlen(query.queue) + strlen(query.key) > size)
			abort();
	in = bytes_in_of(data, size);
	while (output_get_answer(&in, &answer))
		output_advance(&cursor, &answer, &shown);
	if (cursor.has_gap && cursor.state == OUTPUT_WHOLE)
		abort();
	text_finish(&shown);
	return 0;
}
