/* SPDX-License-Identifier: MIT */
#include "fs/daemon/resident.h"

#include <fcntl.h>
#include <link.h>
#include <stdbool.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define SCORE "-900" /* as in ringfs.service */

/* The first object is the program. All of it is locked, since the workers and
 * their watchdogs share its pages; of the libraries, only what is used. */
static int lock_object(struct dl_phdr_info *info, size_t size, void *data)
{
	bool *is_library = data;

	(void)size;
	for (size_t i = 0; i < info->dlpi_phnum; i++) {
		const ElfW(Phdr) *segment = &info->dlpi_phdr[i];

		if (segment->p_type == PT_LOAD && !(segment->p_flags & PF_W))
			/* NOLINTNEXTLINE(performance-no-int-to-ptr): it is ELF's */
			mlock2((void *)(info->dlpi_addr + segment->p_vaddr),
			       segment->p_filesz,
			       *is_library ? MLOCK_ONFAULT : 0);
	}
	*is_library = true;
	return 0;
}

/* Keep an OOM score that was set explicitly. */
static void lower_score(void)
{
	char text[8] = "";
	int fd = open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return;
	if (read(fd, text, sizeof(text) - 1) > 0 && strcmp(text, "0\n") == 0)
		(void)!pwrite(fd, SCORE, strlen(SCORE), 0);
	close(fd);
}

void resident_begin(void)
{
	bool is_library = false;

	dl_iterate_phdr(lock_object, &is_library);
	lower_score();
}
