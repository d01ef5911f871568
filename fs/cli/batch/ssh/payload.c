/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/ssh/payload.h"

#include <fcntl.h>
#include <link.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/cli/cli.h"
#include "gossip/base/fd.h"
#include "gossip/base/util.h"

#define SECTION ".ringfs.payload" /* see fs/packaging/payload */

static int open_beside(const char *self, const char *name)
{
	char *path = xasprintf("%.*s/%s", (int)(strrchr(self, '/') - self),
			       self, name);
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	free(path);
	return fd;
}

/* Prefer a static binary, because it needs no libraries on the host. Try this
 * binary, an up-to-date one in the build directory, and the installed one. */
static int open_program(const char *path)
{
	int self = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
	struct stat own, built;

	if (getauxval(AT_BASE) == 0)
		return self;
	int fd = open_beside(path, "ringfs-static");

	if (fd >= 0 && (fstat(self, &own) < 0 || fstat(fd, &built) < 0 ||
			built.st_mtime < own.st_mtime)) {
		close(fd);
		fd = -1;
	}
	if (fd < 0)
		fd = open_beside(path, "../lib/ringfs/ringfs-static");
	close(fd >= 0 ? self : -1);
	return fd >= 0 ? fd : self;
}

/* Truncate an ELF file after its last segment. That drops the symbols, debug
 * information and section table, which are not needed to run it. */
static void strip(struct text *file)
{
	ElfW(Ehdr) header;
	ElfW(Phdr) segment;

	if (file->len < sizeof(header))
		return;
	memcpy(&header, file->base, sizeof(header));
	size_t end = header.e_phoff + header.e_phnum * sizeof(segment);

	if (header.e_phoff > file->len || end > file->len)
		return;
	for (size_t i = 0; i < header.e_phnum; i++) {
		memcpy(&segment,
		       file->base + header.e_phoff + i * sizeof(segment),
		       sizeof(segment));
		if (segment.p_offset + segment.p_filesz > end)
			end = segment.p_offset + segment.p_filesz;
	}
	header.e_shoff = header.e_shnum = header.e_shstrndx = 0;
	memcpy(file->base, &header, sizeof(header));
	file->len = least(end, file->len);
}

/* Compress input with gzip -1. Higher levels save a tenth of the bytes, but
 * take three times as long. */
static bool run_gzip(int input, struct text *out)
{
	int ends[2], status = -1;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return false;
	pid_t pid = fork();

	if (pid == 0) {
		dup2(input, STDIN_FILENO);
		dup2(ends[1], STDOUT_FILENO);
		unsetenv("GZIP");
		execlp("gzip", "gzip", "-1", (char *)NULL);
		_exit(1);
	}
	close(ends[1]);
	int rc = cli_read_fd(ends[0], out);

	close(ends[0]);
	return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0 &&
	       rc == 0;
}

static bool compress_binary(const struct text *plain, struct text *out)
{
	int fd = memfd_create("ringfs", MFD_CLOEXEC);

	if (fd < 0)
		return false;
	bool is_packed = write_all(fd, plain->base, plain->len) == 0 &&
			 lseek(fd, 0, SEEK_SET) == 0 && run_gzip(fd, out);

	close(fd);
	return is_packed;
}

static void build_payload(const char *self, bool may_compress, struct text *out)
{
	struct text plain = {0}, packed = {0};
	int fd = open_program(self);

	if (cli_read_fd(fd, &plain) < 0)
		plain.len = 0;
	if (fd >= 0)
		close(fd);
	strip(&plain);
	bool is_packed = may_compress && plain.len > 0 &&
			 compress_binary(&plain, &packed);
	const struct text *body = is_packed ? &packed : &plain;

	text_printf(out, "%s %zu %zu\n", is_packed ? "gzip" : "plain",
		    body->len, plain.len);
	text_add(out, body->base, body->len);
	text_finish(&plain);
	text_finish(&packed);
}

static bool read_at(int fd, void *bytes, size_t n, uint64_t offset)
{
	return pread(fd, bytes, n, (off_t)offset) == (ssize_t)n;
}

/* Find SECTION in the ELF file fd. */
static bool find_section(int fd, ElfW(Shdr) * found)
{
	ElfW(Ehdr) header;
	ElfW(Shdr) names;
	char name[sizeof(SECTION)];

	if (!read_at(fd, &header, sizeof(header), 0) ||
	    !read_at(fd, &names, sizeof(names),
		     header.e_shoff + header.e_shstrndx * sizeof(names)))
		return false;
	for (size_t i = 0; i < header.e_shnum; i++)
		if (read_at(fd, found, sizeof(*found),
			    header.e_shoff + i * sizeof(*found)) &&
		    read_at(fd, name, sizeof(name),
			    names.sh_offset + found->sh_name) &&
		    memcmp(name, SECTION, sizeof(name)) == 0)
			return true;
	return false;
}

/* Read the reply that the build has stored in the binary. Leave out empty if there is none. */
static void read_prepared(const char *self, struct text *out)
{
	int fd = open_program(self);
	ElfW(Shdr) section;

	if (find_section(fd, &section)) {
		out->base = xmalloc(section.sh_size);
		out->cap = section.sh_size;
		if (read_at(fd, out->base, section.sh_size, section.sh_offset))
			out->len = section.sh_size;
		else
			text_finish(out);
	}
	fd_close(&fd);
}

const struct text *payload_get(const char *self, const char *accepted)
{
	static struct text prepared, forms[2];
	bool may_compress = strstr(accepted, "gzip") != NULL;

	if (strstr(accepted, "zstd") != NULL) {
		if (prepared.len == 0)
			read_prepared(self, &prepared);
		if (prepared.len > 0)
			return &prepared;
	}
	if (forms[may_compress].len == 0)
		build_payload(self, may_compress, &forms[may_compress]);
	return &forms[may_compress];
}
