/* SPDX-License-Identifier: MIT */
#include "fs/daemon/state/launch.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/daemon/config/options.h"
#include "fs/daemon/state/state_impl.h"
#include "fs/text/quote.h"
#include "gossip/base/text.h"
#include "gossip/base/util.h"

#define RECORD_MAX 65536 /* bytes; a longer record is ignored */

/* Return up to RECORD_MAX bytes of a file, followed by a NUL, and set *len. An
 * unreadable file counts as empty. free() releases the result. */
static char *read_file_head(const char *path, size_t *len)
{
	char *bytes = xcalloc(1, RECORD_MAX + 1);
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	ssize_t n = fd < 0 ? 0 : read(fd, bytes, RECORD_MAX);

	if (fd >= 0)
		close(fd);
	*len = n > 0 ? (size_t)n : 0;
	return bytes;
}

static char *shell_word(const char *word)
{
	struct text out = {0};

	quote_for_shell(&out, word);
	text_add(&out, "", 1);
	return out.base;
}

bool launch_is_by_up(const char *state)
{
	return fnmatch("*/ringfs-up/*/state", state, 0) == 0 ||
	       fnmatch("*/tmp/ringfs-[0-9]*-up/state", state, 0) == 0;
}

char *launch_program(void)
{
	char path[PATH_MAX] = "";
	bool is_sent = readlink("/proc/self/exe", path, sizeof(path) - 1) > 0 &&
		       fnmatch("*/ringfs-*-up/ringfs", path, 0) == 0;

	return shell_word(is_sent ? path : "ringfs");
}

/* Return the command that starts the systemd service whose main process this is,
 * or NULL. The unit's name is the last component of the cgroup. */
static char *service_command(void)
{
	const char *pid = getenv("SYSTEMD_EXEC_PID");
	char *command = NULL;
	char *rest = NULL;
	size_t len = 0;

	if (pid == NULL || strtol(pid, NULL, 10) != getpid())
		return NULL;
	char *cgroups = read_file_head("/proc/self/cgroup", &len);

	for (char *line = strtok_r(cgroups, "\n", &rest);
	     line != NULL && command == NULL;
	     line = strtok_r(NULL, "\n", &rest)) {
		if (fnmatch("0::*/*.service", line, 0) != 0 &&
		    fnmatch("*:name=systemd:*/*.service", line, 0) != 0)
			continue;
		char *unit = shell_word(strrchr(line, '/') + 1);

		command = xasprintf("systemctl%s start %s",
				    strstr(line, "/user@") ? " --user" : "",
				    unit);
		free(unit);
	}
	free(cgroups);
	return command;
}

/* Append a `ringfs mount` command with the options in words. After an upgrade the
 * options are unknown, and words is NULL. Then append former, the command that was
 * recorded before, if there is one. */
static void put_mount_command(struct text *out, const char *words,
			      const char *dir, const char *former)
{
	char *program = launch_program();

	if (words != NULL)
		text_printf(out, "%s mount%s %s%c", program, words, dir, 0);
	else
		text_printf(out, "%s%c", former != NULL ? former : "", 0);
	free(program);
}

static void put_record(struct text *out, const struct options *o,
		       const struct launch *old)
{
	char *program = launch_program();
	char *service = service_command();
	char *dir = shell_word(o->mountpoint);

	text_printf(out, "%s%c", o->state, 0);
	if (launch_is_by_up(o->state))
		text_printf(out, "%s up :%c", program, 0);
	else if (service != NULL)
		text_printf(out, "%s%c", service, 0);
	else
		put_mount_command(out, o->given_words, dir,
				  old->field[LAUNCH_START]);
	put_mount_command(out, o->all_words, dir, old->field[LAUNCH_MOUNT]);
	text_printf(out, "%s umount %s%c", program, dir, 0);
	text_printf(out, "%s%c", o->key_file != NULL ? o->key_file : "", 0);
	text_printf(out, "%s%c", o->seal == OPTIONS_CLEAR ? "yes" : "", 0);
	text_printf(out, "%s%c", o->mountpoint, 0);
	free(dir);
	free(service);
	free(program);
}

void launch_save(const struct options *o)
{
	struct text record = {0};
	struct launch old;
	int dir = open(o->state, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (dir < 0)
		return;
	bool has_old = launch_load(o->state, &old);

	put_record(&record, o, &old);
	if (!has_old || record.len > RECORD_MAX ||
	    memcmp(old.bytes, record.base, record.len) != 0)
		state_replace_file(dir, "launch", record.base, record.len);
	launch_finish(&old);
	text_finish(&record);
	close(dir);
}

bool launch_load(const char *state, struct launch *out)
{
	char *path = xasprintf("%s/launch", state);
	size_t len = 0;
	size_t at = 0;
	size_t n = 0;
	struct launch l = {.bytes = read_file_head(path, &len)};

	free(path);
	for (; n < LAUNCH_N_FIELDS && at < len; n++) {
		l.field[n] = l.bytes[at] != '\0' ? l.bytes + at : NULL;
		at += strlen(l.bytes + at) + 1;
	}
	bool is_whole =
		n >= LAUNCH_DIR && at <= len && l.field[LAUNCH_UMOUNT] != NULL;
	bool is_valid = is_whole && strcmp(l.bytes, state) == 0;

	/* Releases before 1.5.0 wrote "(null)" for the options after an upgrade. Ignore
	 * such commands. */
	for (size_t i = LAUNCH_START; i <= LAUNCH_MOUNT; i++)
		if (l.field[i] != NULL &&
		    strstr(l.field[i], " mount(null) ") != NULL)
			l.field[i] = NULL;
	*out = is_valid ? l : (struct launch){.bytes = l.bytes};
	if (is_whole) {
		out->field[LAUNCH_KEY_FILE] = l.field[LAUNCH_KEY_FILE];
		out->field[LAUNCH_INSECURE] = l.field[LAUNCH_INSECURE];
	}
	return is_valid;
}

bool launch_was_at(const char *state, const char *dir)
{
	struct launch l;
	bool was = launch_load(state, &l) && l.field[LAUNCH_DIR] != NULL &&
		   strcmp(l.field[LAUNCH_DIR], dir) == 0;

	launch_finish(&l);
	return was;
}

/* Undo shell_word() for the word at *at, and advance past it and its blank. */
static char *take_word(const char **at)
{
	struct text word = {0};
	char quote = '\0';

	for (; **at != '\0' && (**at != ' ' || quote != '\0'); (*at)++)
		if (**at == quote)
			quote = '\0';
		else if (quote == '\0' && (**at == '\'' || **at == '"'))
			quote = **at;
		else
			text_add(&word, *at, 1);
	*at += **at == ' ';
	text_add(&word, "", 1);
	return word.base;
}

char **launch_mount_words(const char *state, size_t *n)
{
	struct launch l;
	const char *at = launch_load(state, &l) ? l.field[LAUNCH_MOUNT] : NULL;
	char **words = (char **)xcalloc(at != NULL ? strlen(at) + 1 : 1,
					sizeof(*words));

	for (*n = 0; at != NULL && *at != '\0'; (*n)++)
		words[*n] = take_word(&at);
	launch_finish(&l);
	return words;
}

void launch_finish(struct launch *l)
{
	free(l->bytes);
	*l = (struct launch){0};
}

/* Return the shell command that starts the node, with the extra mount option if that is
 * not NULL. systemctl and `up` cannot pass an option on, and a configuration file may
 * contradict it. For such a node, the command mounts it once with the option, unmounts
 * it, and then starts it normally. */
static char *start_command(const struct launch *l, const char *option)
{
	const char *start = l->field[LAUNCH_START];
	const char *mount = l->field[LAUNCH_MOUNT];

	if (option == NULL)
		return xstrdup(start);
	if (strcmp(start, mount) == 0)
		return xasprintf("%s %s", mount, option);
	return xasprintf("%s %s && %s && %s", mount, option,
			 l->field[LAUNCH_UMOUNT], start);
}

void launch_print(const char *state, const char *option)
{
	struct launch l;

	if (launch_load(state, &l) && l.field[LAUNCH_START] != NULL &&
	    (option == NULL || l.field[LAUNCH_MOUNT] != NULL)) {
		char *command = start_command(&l, option);
		char *printable = quote_string(command);

		printf("  %s\n", printable);
		free(printable);
		free(command);
	}
	launch_finish(&l);
}
