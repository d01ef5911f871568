/* SPDX-License-Identifier: MIT */
/* parked/: keys that failed too often and are offered to nobody. Moving one to
 * recover/ offers it again. */
#include "fs/keys/held.h"
#include "fs/keys/keyfile.h"

const struct dir dir_parked = {
	.which = TREE_PARKED,
	.name = "parked",
	.flags = DIR_WRITABLE | DIR_HERALDED,
	.files = &held_files,
	.view = RING_VIEW_PARKED,
	.lookup = keyfile_lookup,
	.list = keyfile_list,
	.name_of = keyfile_name_of,
	.unlink = keyfile_finish,
	.rename = keyfile_move,
};
