/* SPDX-License-Identifier: MIT */
/* Each file takes 21 characters. The numbers are in base 64, lowest digit first:
 *
 *   role 1 | path 4 | node 4 | disk 4 | version 8 */
#include "fs/batch/reuse/fingerprint.h"

#include <stdlib.h>
#include <string.h>

#include "fs/text/item.h"
#include "ring/ring.h"

#define DIGIT_BITS     6
#define ID_DIGITS      4
#define VERSION_DIGITS 8
#define FILE_BYTES     (1 + 3 * ID_DIGITS + VERSION_DIGITS)

_Static_assert(FINGERPRINT_FILES <= RING_FILES_MAX / FILE_BYTES, "it must fit");

static const char digits[] =
	"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_";

static uint64_t truncated_hash(const void *bytes, size_t n, unsigned n_digits)
{
	char hex[ITEM_DIGEST_SIZE];

	item_digest(bytes, n, hex);
	hex[n_digits * DIGIT_BITS / 4] = '\0';
	uint64_t hash = strtoull(hex, NULL, 16);

	return hash != 0 ? hash : 1;
}

static void encode_base64_number(struct text *out, uint64_t number,
				 unsigned n_digits)
{
	for (unsigned i = 0; i < n_digits; i++, number >>= DIGIT_BITS)
		text_add(out, &digits[number % (1U << DIGIT_BITS)], 1);
}

static uint64_t decode_base64_number(const char **at, unsigned n_digits)
{
	uint64_t number = 0;

	for (unsigned i = 0; i < n_digits; i++)
		number |= (uint64_t)(strchr(digits, *(*at)++) - digits)
			  << i * DIGIT_BITS;
	return number;
}

static bool is_valid_encoding(struct span text)
{
	for (size_t i = 0; i < text.len; i++)
		if (text.at[i] == '\0' ||
		    strchr(i % FILE_BYTES == 0 ? "-ipkocdme" : digits,
			   text.at[i]) == NULL)
			return false;
	return text.len % FILE_BYTES == 0;
}

uint64_t fingerprint_hash(const void *bytes, size_t n)
{
	return truncated_hash(bytes, n, VERSION_DIGITS);
}

uint32_t fingerprint_id(const char *name)
{
	return (uint32_t)truncated_hash(name, strlen(name), ID_DIGITS);
}

void fingerprint_add(struct fingerprint *f, struct file_state file)
{
	if (f->n < FINGERPRINT_FILES)
		f->files[f->n++] = file;
}

void fingerprint_format(const struct fingerprint *f, struct text *out)
{
	for (size_t i = 0; i < f->n; i++) {
		text_add(out, &(char){(char)f->files[i].role}, 1);
		encode_base64_number(out, f->files[i].path, ID_DIGITS);
		encode_base64_number(out, f->files[i].node, ID_DIGITS);
		encode_base64_number(out, f->files[i].disk, ID_DIGITS);
		encode_base64_number(out, f->files[i].version, VERSION_DIGITS);
	}
	text_add(out, "", 1);
}

void fingerprint_parse(struct fingerprint *f, struct span text)
{
	size_t n = is_valid_encoding(text) ? text.len / FILE_BYTES : 0;

	f->n = 0;
	for (const char *at = text.at; n > 0; n--) {
		struct file_state file = {.role = (unsigned char)*at++};

		file.path = (uint32_t)decode_base64_number(&at, ID_DIGITS);
		file.node = (uint32_t)decode_base64_number(&at, ID_DIGITS);
		file.disk = (uint32_t)decode_base64_number(&at, ID_DIGITS);
		file.version = decode_base64_number(&at, VERSION_DIGITS);
		fingerprint_add(f, file);
	}
}
