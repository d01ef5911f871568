/* SPDX-License-Identifier: MIT */
/* Answers one request of wire.h from the files, in steps of bounded length. All functions
 * block. Thread: any, but one at a time. */
#ifndef FS_ENDED_SCAN_H
#define FS_ENDED_SCAN_H

#include "fs/ended/files.h"
#include "fs/ended/search.h"

/* Zero it, and set the first two members. */
struct ended_scan {
	struct ended_request request; /* its bytes are borrowed */
	/* Where the record stops if all blocks are written. The serial number is
	 * UINT64_MAX if the record may belong to another log. */
	struct ended_progress goal;
	struct buf page; /* the result */

	/* Private to scan.c. */
	enum {
		SCAN_NEW,
		SCAN_REWINDING,
		SCAN_READING
	} phase;
	struct ended_search search;
	struct ended_place at, end;
	uint64_t window_bytes;	/* of the next step back */
	uint64_t window_serial; /* of the first block of that step */
	size_t n_bytes;		/* read in this step */
	struct buf items;
};

/* Continue s. Returns whether s->page is complete. */
bool ended_scan_step(struct ended_scan *s, const struct ended_files *files);
void ended_scan_finish(struct ended_scan *s);

#endif
