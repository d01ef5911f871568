/* SPDX-License-Identifier: MIT */
#include "fs/daemon/resident.h"

#include <fcntl.h>
#include <link.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define OOM_SCORE_ADJ "-900" /* as in ringfs.service */

/* Lock the read-only segments of an ELF object in memory. The first object is the
 * executable. It is locked in full, because the workers and their watchdogs share
 * its pages. Pages of libraries are locked only once they are used. */
static int mlock_elf_object(struct dl_phdr_info *info, size_t size, void *data)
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
static void lower_oom_score(void)
{
	char text[8] = "";
	int fd = open("/proc/self/oom_score_adj", O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return;
	if (read(fd, text, sizeof(text) - 1) > 0 && strcmp(text, "0\n") == 0)
		(void)!pwrite(fd, OOM_SCORE_ADJ, strlen(OOM_SCORE_ADJ), 0);
	close(fd);
}

void resident_begin(void)
{
	bool is_library = false;

	dl_iterate_phdr(mlock_elf_object, &is_library);
	lower_oom_score();
}
