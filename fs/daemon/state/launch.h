/* SPDX-License-Identifier: MIT */
/* How a node was started: by `ringfs mount`, as a service, or by `ringfs up`. The
 * daemon records this in STATE/launch, so that `repair` can print commands that
 * work for this node. The file has the fields below, each ended by a NUL.
 *
 * Thread: any; blocks. */
#ifndef FS_DAEMON_STATE_LAUNCH_H
#define FS_DAEMON_STATE_LAUNCH_H

#include <stddef.h>

struct options;

enum launch_field {
	/* The path of the state directory. At another path, as in a copy, the record is
	 * invalid, and only LAUNCH_KEY_FILE and LAUNCH_INSECURE are loaded. */
	LAUNCH_STATE,
	LAUNCH_START,	 /* the shell command that starts the node */
	LAUNCH_MOUNT,	 /* `ringfs mount`, with all options spelled out */
	LAUNCH_UMOUNT,	 /* the matching `ringfs umount` command */
	LAUNCH_KEY_FILE, /* the value of --key-file, or empty */
	LAUNCH_INSECURE, /* "yes" with --insecure, else empty */
	LAUNCH_DIR,	 /* the mountpoint; releases before 1.4.0 omit it */
	/* A file of 1.11.0 has two more fields, which are ignored. */
	LAUNCH_N_FIELDS
};

struct launch {
	char *bytes;
	const char *field[LAUNCH_N_FIELDS]; /* NULL: empty, or unknown */
};

/* Return whether `ringfs up` manages the state at this path. */
bool launch_is_by_up(const char *state);

/* Return the shell word that runs this program: "ringfs", or its path on a host to
 * which `up` has sent it. free() releases it. */
char *launch_program(void);

/* Write STATE/launch for this process. After an upgrade, the recorded mount options are
 * kept. Errors are ignored, because the file is used only for advice, warnings, and the
 * defaults of `repair`. */
void launch_save(const struct options *o);

/* Read STATE/launch into *out, and return whether it is valid. Call launch_finish() in
 * either case. */
bool launch_load(const char *state, struct launch *out);
void launch_finish(struct launch *l);

/* Return the *n words of LAUNCH_MOUNT, followed by NULL; none if it is unknown. free()
 * releases each word, and the array. */
char **launch_mount_words(const char *state, size_t *n);

/* Return whether the record says that this state was last mounted at dir. */
bool launch_was_at(const char *state, const char *dir);

/* Print an indented line with the command that starts the node, if that is known.
 * option is NULL, or a mount option to add for this start only, such as "--restore
 * FILE". */
void launch_print(const char *state, const char *option);

#endif
