/* SPDX-License-Identifier: MIT */
/* submit: add keys. Without a note, all names are one commit. With a note, each
 * key is created as a file, because a batch has no room for notes. */
#include "fs/cli/ctl.h"
#include "fs/cli/verb.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#include "gossip/base/text.h"
#include "gossip/base/util.h"
#include "ring/ring.h"

static const char *note_text, *note_file;
static struct text note;

static const struct cli_option options[] = {
	{"note", .value = "TEXT", .text = &note_text,
	 .help = "the note for the keys, at most 65536 bytes"},
	{"note-file", .value = "F", .text = &note_file,
	 .help = "read the note from file F, or from stdin if F is -"},
	{0}};

/* Read the note from the file at path, or from stdin. Exits on failure. */
static void read_note(const char *verb, const char *path, struct text *out)
{
	bool is_stdin = strcmp(path, "-") == 0;
	int fd = is_stdin ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC);
	char piece[4096];
	ssize_t n = 1;

	while (fd >= 0 && n != 0 && out->len <= RING_NOTE_MAX) {
		n = read(fd, piece, sizeof(piece));
		if (n < 0 && errno != EINTR)
			break;
		if (n > 0)
			text_add(out, piece, (size_t)n);
	}
	if (fd < 0 || n < 0) {
		cli_say(verb, "--note-file %s: %s", path, strerror(errno));
		exit(EX_OSERR);
	}
	if (!is_stdin)
		close(fd);
}

static int submit(const struct cli *c, const char *key)
{
	char *path = xasprintf("submit/%s", key);
	int fd = openat(c->m.fd, path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
			0644);
	int rc = fd < 0 ? -errno : 0;

	free(path);
	if (rc < 0)
		return ctl_refused(&c->m, c->verb, key, rc);
	/* Write the note at once: each write is a commit. */
	rc = write_all(fd, note.base, note.len);
	if (close(fd) < 0 && rc == 0)
		rc = -errno;
	if (rc == 0)
		return EX_OK;
	/* The close takes back a key whose note was refused. Only a daemon that
	 * has died meanwhile cannot do that. */
	return cli_refused(c->verb, key, rc,
			   cli_status_of(rc) == EX_UNAVAILABLE
				   ? " (the key was added, its note may be "
				     "missing)"
				   : " (the key was not added)");
}

/* Return whether reading path would consume stdin, as /dev/stdin does. */
static bool consumes_stdin(const char *path)
{
	struct stat file, in;

	return strcmp(path, "-") == 0 ||
	       (stat(path, &file) == 0 && fstat(STDIN_FILENO, &in) == 0 &&
		file.st_dev == in.st_dev && file.st_ino == in.st_ino &&
		!S_ISREG(in.st_mode) && !S_ISCHR(in.st_mode));
}

static void check(const struct cli *c)
{
	if (note_text != NULL && note_file != NULL)
		cli_usage(c->verb, "--note and --note-file are both given");
	for (size_t i = 0; i < c->n && note_file != NULL; i++)
		if (strcmp(c->args[i], "-") == 0 && consumes_stdin(note_file))
			cli_usage(c->verb, "standard input cannot be both the "
					   "note and the list of names");
	if (note_text != NULL)
		text_puts(&note, note_text);
	if (note_file != NULL)
		read_note(c->verb, note_file, &note);
	if (note.len > RING_NOTE_MAX)
		cli_usage(c->verb, "the note is longer than %d bytes",
			  RING_NOTE_MAX);
}

static int run(struct cli *c)
{
	if (note.len == 0)
		return ctl_run(c, &(struct ctl_batch){.word = "submit"});
	int status = cli_each(c, submit);
	text_finish(&note);
	return status;
}

const struct cli_verb verb_submit = {
	.name = "submit",
	.summary = "add keys, and offer them to their ring owners",
	.usage = "[OPTION]... K...",
	.about = "Add keys, from any node. Each key is offered to its ring "
		 "owner: it appears in recover/ on that node. Keys without a "
		 "note are added in one commit.",
	.options = options,
	.status = "(for several keys, the highest) 0 added; 1 the key already "
		  "exists; 64 wrong usage, or the note is too long; 75 try "
		  "again (there is no majority, or the outcome is unknown: "
		  "check the key first)",
	.examples = {"ls *.jpg | ringfs submit -",
		     "ringfs submit --note 'card charged' order-42",
		     "cat order-42.txt | ringfs submit --note-file - order-42"},
	.ring = CLI_ANY_RING,
	.arguments = CLI_KEYS_OR_STDIN,
	.most = CLI_MANY,
	.check_early = check,
	.run = run,
};
