/* SPDX-License-Identifier: MIT */
/* Follows the requests of a vim process, to tell whether its unlink is part of a save.
 *
 * vim calls access(2) before it loads or saves a file. A load then opens the file for
 * reading twice. A save opens it once, to move it to a backup on another filesystem, or
 * causes VIM_WRITES, which a load never does. No I/O. */
#ifndef FS_WORKAROUNDS_VIM_H
#define FS_WORKAROUNDS_VIM_H

#include <stdint.h>

enum vim_event {
	VIM_CHECKS, /* vim calls access(W_OK) on a job's file */
	VIM_READS,  /* vim opens the file for reading */
	/* vim tries to open the file for writing, or to create a backup or its test
	 * file. */
	VIM_WRITES,
	VIM_HAS_SAVED,
};

struct vim { /* initially zero */
	enum vim_state {
		VIM_IDLE,
		VIM_CHECKED,
		VIM_READ_ONCE,
		VIM_SAVING,
	} state;
	uint64_t until_ms;
};

void vim_observe(struct vim *v, enum vim_event event, uint64_t now_ms);
bool vim_is_saving(const struct vim *v, uint64_t now_ms);

#endif
