/* SPDX-License-Identifier: MIT */
#include "fs/batch/ssh/payload.h"

#include <errno.h>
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

/* More pieces compress worse, and starting them takes longer than they save. */
#define PIECES_MAX 8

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

/* ---- Compressing ---- */

/* In the order of preference; the last one is no program. Higher levels save a tenth
 * of the bytes, but take several times as long. */
static const struct format {
	const char *name, *level;
} formats[] = {{"zstd", "-2"}, {"gzip", "-1"}, {"plain", NULL}};

#define N_FORMATS (sizeof(formats) / sizeof(formats[0]))

/* A compressor that works on one piece of the binary. */
struct compressor {
	pid_t pid;  /* negative: it did not start */
	int output; /* a memfd */
};

static struct compressor start_compressor(const struct format *f,
					  const char *bytes, size_t n)
{
	int input = memfd_create("ringfs", MFD_CLOEXEC);
	struct compressor c = {-1, memfd_create("ringfs", MFD_CLOEXEC)};

	if (input >= 0 && c.output >= 0 && write_all(input, bytes, n) == 0 &&
	    lseek(input, 0, SEEK_SET) == 0)
		c.pid = fork();
	if (c.pid == 0) {
		dup2(input, STDIN_FILENO);
		dup2(c.output, STDOUT_FILENO);
		unsetenv("GZIP");
		execlp(f->name, f->name, f->level, (char *)NULL);
		_exit(1);
	}
	fd_close(&input);
	return c;
}

/* Wait for c, and append its output to out. Returns false if it has failed. */
static bool finish_compressor(struct compressor *c, struct text *out)
{
	int status = -1;
	bool is_done = c->pid > 0 &&
		       TEMP_FAILURE_RETRY(waitpid(c->pid, &status, 0)) > 0 &&
		       status == 0 && lseek(c->output, 0, SEEK_SET) == 0 &&
		       cli_read_fd(c->output, out) == 0;

	fd_close(&c->output);
	return is_done;
}

/* Compress one piece on each processor. Both formats allow the results to be
 * concatenated. */
static bool compress_binary(const struct format *f, const struct text *plain,
			    struct text *out)
{
	struct compressor all[PIECES_MAX];
	const long n_online = sysconf(_SC_NPROCESSORS_ONLN);
	const size_t n = n_online > 1 ? least((size_t)n_online, PIECES_MAX) : 1;
	bool is_packed = true;

	for (size_t i = 0; i < n; i++) {
		size_t at = plain->len * i / n, end = plain->len * (i + 1) / n;

		all[i] = start_compressor(f, plain->base + at, end - at);
	}
	for (size_t i = 0; i < n; i++)
		is_packed &= finish_compressor(&all[i], out);
	return is_packed;
}

/* Leave out empty if this machine cannot produce the format. */
static void build_payload(const char *self, const struct format *f,
			  struct text *out)
{
	struct text plain = {0}, packed = {0};
	int fd = open_program(self);

	if (cli_read_fd(fd, &plain) < 0)
		plain.len = 0;
	fd_close(&fd);
	strip(&plain);
	const struct text *body = f->level != NULL ? &packed : &plain;

	if (f->level == NULL ||
	    (plain.len > 0 && compress_binary(f, &plain, &packed))) {
		text_printf(out, "%s %zu %zu\n", f->name, body->len, plain.len);
		text_add(out, body->base, body->len);
	}
	text_finish(&plain);
	text_finish(&packed);
}

const struct text *payload_get(const char *self, const char *accepted)
{
	static struct text forms[N_FORMATS];
	static bool is_built[N_FORMATS];

	for (size_t i = 0;; i++) {
		if (formats[i].level != NULL &&
		    strstr(accepted, formats[i].name) == NULL)
			continue;
		if (!is_built[i])
			build_payload(self, &formats[i], &forms[i]);
		is_built[i] = true;
		if (forms[i].len > 0)
			return &forms[i];
	}
}
