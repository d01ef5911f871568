/* SPDX-License-Identifier: MIT */
#include "fs/cli/batch/advice.h"

#include <string.h>

#include "gossip/base/textfile.h"

static const struct {
	const char *options, *advice;
} table[] = {
	{"-X -L -l -N -s -x --max-lines --max-replace-args --max-chars --xargs "
	 "--exit --show-limits",
	 "each command gets one item; for three at a time, write: paste - - - "
	 "| sed 's/\\t*$//' | ringfs map --colsep '\\t'"},
	{"-d --delimiter",
	 "turn the delimiter into NULs: tr , '\\0' | ringfs map -0"},
	{"-E -e --eof", "cut the input first: sed '/^END$/,$d' | ringfs map"},
	{"-i", "write {} for the item, or -I TEXT"},
	{"-t -v --verbose -p --interactive", "--dry-run prints the commands"},
	{"-o --open-tty --tty --tmux --tmuxpane --fg",
	 "commands have no terminal, since they may run on any machine; "
	 "to follow one, add -Q Q, and run: ringfs output -f -Q Q ITEM"},
	{"-q --quote", "omit this option: without -c no shell is involved"},
	{"-u --ungroup --line-buffer --linebuffer --lb --latest-line",
	 "each result is printed whole, since an attempt may fail; to follow "
	 "a command, add -Q Q, and run: ringfs output -f -Q Q ITEM"},
	{"--group",
	 "omit this option: each result is printed whole anyway; to give keys "
	 "a group, use 'ringfs submit --group' and 'ringfs work'"},
	{"--will-cite --no-notice --citation --gnu --plain --silent "
	 "--no-keep-order --controlmaster -M --cleanup",
	 "omit this option: map does that by default"},
	{"--resume-failed", "write --retry-failed, with --resume=BATCH or -Q"},
	{"--bar --eta --progress",
	 "a terminal shows the progress by itself; 'ringfs top' shows more"},
	{"--pipe --pipepart --pipe-part --spreadstdin --block --block-size "
	 "--recstart --recend --round-robin --roundrobin --cat --fifo --tee",
	 "items are names, not data: split(1) the input into files, and map "
	 "these"},
	{"--results --result --files --output-as-files",
	 "write -c 'CMD {} >{/}.out', or add -Q Q, and run: ringfs output -Q Q "
	 "ITEM"},
	{"--tagstring --tag-string --ctag",
	 "write --tag, or print the text in the command"},
	{"--delay --sshdelay",
	 "give the queue a rate: ringfs queue Q rate=2/s, and map -Q Q"},
	{"--link --xapply",
	 "to pair lists, write: paste A B | ringfs map --colsep '\\t'"},
	{"--skip-first-line", "write --header, with --csv or --colsep"},
	{"--shuf", "write: shuf | ringfs map"},
	{"--trim",
	 "trim the input first: sed 's/^\\s*//; s/\\s*$//' | ringfs map"},
	{"--nice", "put nice in front of the command"},
	{"--load --memfree --memsuspend --noswap --limit",
	 "limit the commands of a machine with -j or --slots"},
	{"--process-slot-var", "each command has its slot in RINGFS_SLOT, from "
			       "1; or write --slots NAME=a,b"},
	{"--transfer --transferfile --tf --return --trc",
	 "map copies no items and no results: use a shared directory, or print "
	 "the result"},
	{"--onall --nonall", "each item runs on one machine; for all machines, "
			     "use ssh, or run 'ringfs serve NAME -- CMD' on "
			     "each, and then: ringfs call --all NAME"},
	{"--semaphore --sem --id --semaphorename",
	 "write: flock leaders/NAME CMD, or give a queue a limit"},
	{"--halt-on-error", "write --halt"},
	{"--dryrun", "write --dry-run"},
	{"--col-sep", "write --colsep"},
	{"--tmpdir", "set TMPDIR"},
	{"--plus --rpl --parens",
	 "compute it in the shell: -c 'CMD \"${1%.tar.gz}\"'"},
};

const char *advice_for(const char *option)
{
	for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
		struct span rest = {table[i].options, strlen(table[i].options)};

		while (rest.len > 0) {
			struct span word = span_take_word(&rest);

			if (span_take(&word, option) && word.len == 0)
				return table[i].advice;
		}
	}
	return "if it belongs to the command, write -- before the command; for "
	       "other features of xargs or GNU parallel, use -c SCRIPT";
}
