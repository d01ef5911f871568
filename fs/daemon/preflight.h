/* SPDX-License-Identifier: MIT */
/* Finds out, while the node runs, whether it could start again or be upgraded.
 *
 * Every few seconds, a short-lived thread calls stat(2) on three inputs: the installed
 * program, the configuration file and the key file that this names now. Only after an input
 * has changed, and has then stayed the same until the next look, is it checked:
 *
 *	the key file     is compared with the keys in use, as before an upgrade
 *	the options      are parsed by the installed program: `ringfs takeover --options`
 *	a refused check  of an upgrade is repeated: `ringfs takeover --check`
 *
 * A check that has failed is also repeated once a minute, because its cause may lie
 * elsewhere. A program that cannot be asked refuses no options: it may be in the middle of
 * a build.
 *
 * Nobody has asked for these runs, so a program that another user could replace is never run.
 * The running program then parses the options, as it does if the installed one is missing.
 *
 * There is one such state in a process. Thread: the loop, which never waits for a look. */
#ifndef FS_DAEMON_PREFLIGHT_H
#define FS_DAEMON_PREFLIGHT_H

#include <stdbool.h>
#include <stdint.h>

#define PREFLIGHT_KEY_FILE "key-file="

struct buf;
struct gossip;
struct options;
struct ring;
struct text;

/* Record the inputs, after program_init(). is_parsed: this program has just parsed o itself,
 * and has not got it in an upgrade. Blocks. */
void preflight_init(const struct options *o, bool is_parsed);

/* Collect the result of a look, and begin the next. Returns the milliseconds until the next
 * call is due. */
uint32_t preflight_run(const struct gossip *g, const struct ring *r,
		       uint64_t now_ms);

/* Record that an upgrade was refused. message is that of the check which has failed, and is
 * copied. NULL: the refusal came later. It then counts while the same program is installed,
 * unless that is the one that runs. */
void preflight_on_refusal(const struct buf *message);

/* Append what is wrong, if anything. All users may read it; the log has the details. */
void preflight_put_reason(struct text *out);

/* End a check that is under way, before the process exits or runs another program. */
void preflight_finish(void);

/* Run `ringfs takeover --options STATE [CONFIG]`: parse the options with which the node of
 * state was started, and config as it is now, unless that is NULL. Descriptor 3 has the
 * cluster's settings. Returns EX_CONFIG after a message if a start would refuse the options,
 * and otherwise 0. It then prints PREFLIGHT_KEY_FILE and the path on stderr, if it knows which
 * key file a start with config would read. */
int preflight_check_options(const char *state, const char *config);

#endif
