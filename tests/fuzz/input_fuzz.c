/* SPDX-License-Identifier: MIT */
/* libFuzzer on the files that users give: UTF-16, tables with their header, and JSON. */
#include <stdint.h>
#include <stdlib.h>

#include "fs/cli/batch/input/header.h"
#include "fs/cli/batch/input/sheet.h"
#include "fs/cli/keys/json_line.h"
#include "fs/cli/keys/json_stream.h"
#include "gossip/base/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void must(bool holds)
{
	if (!holds)
		abort();
}

/* Take each row for a header, and the text in *data for the command. */
static void on_row(void *data, struct span words, unsigned line)
{
	struct header_command command = {(const char *const *)data, 1};
	char *item = span_copy(words);
	struct row r;

	row_init(&r, &(struct row_format){.is_quoted = true}, item);
	must(line > 0 && row_n_filled(&r) > 0);
	struct header_matches before = header_match(&command, &r);

	header_adopt_case(&command, &r);
	must(header_match(&command, &r).n_exact >= before.n_exact);
	row_finish(&r);
	free(item);
}

static void read_table(struct span text, bool trims)
{
	char *command = span_copy((struct span){text.at, least(text.len, 64)});
	char why[GOSSIP_ERRMSG_SIZE];
	struct sheet sheet;

	sheet_init(&sheet, text, '\0');
	sheet.trims = trims;
	if (sheet.delimiter == '\0')
		sheet_guess_delimiter(&sheet, SHEET_DELIMITERS "|", why);
	sheet_read_top(&sheet, on_row, (void *)&command);
	sheet_read(&sheet, on_row, (void *)&command, why);
	free(command);
}

static void on_object(void *data, struct span object, unsigned line)
{
	size_t *n_objects = data;
	json_error_t error;
	struct span note;
	json_t *value = json_line_parse(object, &note, &error);

	must(line > 0 && (value == NULL || json_is_object(value)));
	must(note.at >= object.at &&
	     note.at + note.len <= object.at + object.len);
	json_decref(value);
	++*n_objects;
}

/* A valid array of objects must give each of them. */
static void read_json(struct span text)
{
	size_t n_objects = 0, n_expected = 0;
	struct json_stream s = {.on_object = on_object, .data = &n_objects};
	json_t *array = json_loadb(text.at, text.len, 0, NULL);
	const char *flaw = NULL;
	struct textfile f;

	for (textfile_init(&f, text); flaw == NULL && textfile_next(&f);)
		flaw = json_stream_add(&s, f.line, f.number);
	bool is_valid = json_stream_finish(&s) == NULL && flaw == NULL;

	while (json_is_object(json_array_get(array, n_expected)))
		n_expected++;
	if (json_is_array(array) && n_expected == json_array_size(array))
		must(is_valid && n_objects == n_expected);
	json_decref(array);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char why[GOSSIP_ERRMSG_SIZE];
	struct text x = {0};

	text_add(&x, data, size);
	bool is_wide = textfile_has_utf16_mark((struct span){x.base, x.len});

	if (textfile_decode(&x, why) == 0 && x.len > 0) {
		struct span text = {x.base, x.len};

		must(!is_wide || utf8_is_valid(x.base, x.len));
		if (memchr(x.base, '\0', x.len) == NULL) {
			read_table(text, size % 2 == 0);
			read_json(text);
		}
	}
	text_finish(&x);
	return 0;
}
