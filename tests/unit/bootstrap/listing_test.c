/* SPDX-License-Identifier: MIT */
/* The comparison of listings that are long, incomplete or cut off. */
#include "gossip/bootstrap/listing.h"

#include "tests/unit/check.h"

/* List the processes from first to last, each at the port with its number. */
static struct listing range(uint16_t first, uint16_t last)
{
	struct listing l = {0};

	for (uint16_t i = first; i <= last; i++)
		l.entries[l.n++] = (struct listing_entry){{.port = i}, i};
	return l;
}

/* Compare with a listing that was sent, and has lost n_cut bytes at its end. */
static struct listing_difference compare(struct listing own,
					 struct listing other, size_t n_cut)
{
	uint8_t bytes[2048];
	struct bytes_out out = bytes_out_of(bytes, sizeof(bytes));

	listing_put(&other, &out);
	check(!out.full, "%zu entries", other.n);
	listing_get(bytes_in_of(bytes, out.len - n_cut), &other);
	return listing_compare(&own, &other);
}

int main(void)
{
	struct listing_difference d = compare(range(1, 4), range(1, 3), 0);

	check(d.kind == LISTING_OMITS && d.addr.port == 4, "%d", d.addr.port);
	d = compare(range(2, 255), range(1, 255), 0);
	check(d.kind == LISTING_INCLUDES && d.addr.port == 1, "%d",
	      d.addr.port);
	ok("a node that only one side lists is named");

	check_int(compare(range(1, 255), range(1, 255), 0).kind,
		  LISTING_UNKNOWN);
	check_int(compare(range(1, 4), range(1, 3), 1).kind, LISTING_UNKNOWN);
	check_int(compare(range(0, 2), range(1, 3), 0).kind, LISTING_UNKNOWN);
	ok("a node is not reported as missing from an incomplete listing");
	return 0;
}
