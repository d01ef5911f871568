/* SPDX-License-Identifier: MIT */
/* done/: keys that are finished, and remembered for `keep`, so that nobody does
 * them again. All nodes show the same. The contents are the last note: the
 * result. Removing a file frees its name; moving it to recover/ offers the key
 * again. */
#include "fs/keys/held.h"
#include "fs/keys/keyfile.h"

const struct dir dir_done = {
	.which = TREE_DONE,
	.name = "done",
	.flags = DIR_WRITABLE | DIR_HERALDED | DIR_BEST_EFFORT,
	.files = &held_files,
	.view = RING_VIEW_DONE,
	.lookup = keyfile_lookup,
	.list = keyfile_list,
	.name_of = keyfile_name_of,
	.unlink = keyfile_finish,
	.rename = keyfile_move,
};
