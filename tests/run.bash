#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/run.bash [--continue] [STAGE...]
# Runs the tests; tests/README.md has the kinds. The stages:
#
#	lint        the linters, with which .ci/run begins
#	check       `make check`, and the default
#	ci          what .ci/run adds after that
#	manual      a part of ci: the tests that read a document
#	extended    what `make check-all` adds
#	guards, chaos, repair, sanitized, fuzz  parts of extended, and of `make check-release`
#	unit, bats  these tests alone, as they were last built
#	threads     a part of `make soak`, with ThreadSanitizer
#	coverage    `make coverage`
#	changed     the test files that differ from BASE, by default the upstream branch or main,
#	            and those of the C files that differ
#	failed      what has failed in the last run, with the same program and variables
#
# Each part of a stage prints its result and its duration; its output is in
# build/check/. The last line is "N passed, N failed"; with --continue it includes
# the previous run. With STRICT=1, as set by .ci/run, a skipped test counts as
# failed. All files are created in build/ and in a temporary folder, which is
# removed at the end, even if the run is interrupted.
#
# Tests of real daemons mostly wait, but must get the processor when they want it.
# So several of them run on each processor, and what only computes runs beside them
# at idle priority. Tests with the tag "timed" run after all stages, one at a time.
set -u
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
. tests/lib/can_mount.bash
unset FAILURES ONLY_TESTS TEST_FILES # the caller must not narrow a run
CALLERS_VARIABLES=$(compgen -e)
export STRICT=${STRICT-} LC_ALL=C
FUZZ_SECONDS=${FUZZ_SECONDS:-5} CHAOS_SECONDS=${CHAOS_SECONDS:-120}
export RINGFS_CHECK=$$ PATIENCE=${PATIENCE:-3}
LOG=build/check CPUS=$(nproc)
CLEANUP_SECONDS=10 # after an interrupt, until the tests are killed

die() {
	printf 'check: %s\n' "$*" >&2
	exit 1
}

need_all() {
	local tool
	for tool in gcc make pkg-config bats jq getfattr inotifywait fusermount3; do
		command -v "$tool" >/dev/null ||
			die "$tool is missing; 'make deps' and 'fs/packaging/deps test' install what is needed"
	done
	require_fuse
	[ "$STRICT" != 1 ] || ((EUID == 0)) ||
		die "STRICT=1 needs root: some tests make file systems"
}

# Tests work in $DISK, and in $MEMORY if there is plenty of it, so that their
# duration does not depend on the disk. On many systems /tmp is not a disk.
make_folders() {
	local free
	free=$(df --output=avail -B 1M /dev/shm 2>/dev/null | tail -n 1)
	DISK=$(mktemp -d "${TMPDIR:-/var/tmp}/ringfs-check.XXXXXX") || exit
	MEMORY=$DISK
	((${free:-0} < 8000)) ||
		MEMORY=$(mktemp -d /dev/shm/ringfs-check.XXXXXX) || exit
	chmod 755 "$DISK" "$MEMORY" # other users need to get through
}

leave_nothing() {
	local f
	for f in "$DISK" "$MEMORY"; do
		awk -v dir="$f/" 'index($5, dir) == 1 { print $5 }' \
			/proc/self/mountinfo | sort -r | xargs -r -n 1 umount -l
		rm -rf "$f"
	done
}

ours() { # prints the pids of all processes that we started, even if detached
	local f
	for f in $(env -u RINGFS_CHECK grep -lzxF "RINGFS_CHECK=$$" \
		/proc/[0-9]*/environ 2>/dev/null); do
		f=${f#/proc/}
		echo "${f%/environ}"
	done
}

stop_parts() { # no further part begins, even with --continue
	: >"$LOG/tally/.stopped"
}

interrupted() {
	local i pids
	trap '' INT TERM HUP
	stop_parts
	for ((i = 0; i < 10 * CLEANUP_SECONDS; i++)); do # tests clean up after themselves
		mapfile -t pids < <(ours)
		((${#pids[@]})) || exit 143
		((i % (5 * CLEANUP_SECONDS))) || kill -TERM "${pids[@]}" 2>/dev/null
		sleep 0.1
	done
	kill -KILL "${pids[@]}" 2>/dev/null
	exit 143
}

# ---- Parts and their results ----

# Print the numbers of passed, failed and skipped tests in a TAP file.
count() { # FILE
	awk -v strict="$STRICT" '
		/^ok .*# skip/ { strict == 1 ? failed++ : skipped++; next }
		/^ok / { passed++ }
		/^not ok/ { failed++ }
		END { print passed + 0, failed + 0, skipped + 0 }' "$1"
}

show_failures() { # FILE
	awk '/^(not )?ok / { bad = /^not/ } bad' "$1" | head -n 200
	[ "$STRICT" != 1 ] || grep -aE '^ok .*# skip' "$1"
}

# Print a script that runs a part with the present settings: the variables that a stage has
# set, and those of the caller that are known to change a test. Others may hold secrets.
part_script() { # NAME tap|one COMMAND...
	local name
	for name in PATIENCE PERSISTENT RINGFS_BIN ROUNDS SEED SHARED_COMMITS STRICT TIMES \
		{A,T,UB}SAN_OPTIONS $(compgen -e | grep -vxF "$CALLERS_VARIABLES"); do
		[[ $name != @(ONLY_TESTS|RINGFS_CHECK|TMPDIR) ]] || continue
		if [[ -v $name ]]; then echo "export $name=${!name@Q}"; else echo "unset $name"; fi
	done
	# shellcheck disable=SC2016 # each run has its own folders
	case ${TMPDIR-} in
	'') ;;
	"${DISK-}") echo 'export TMPDIR=$DISK' ;;
	"${MEMORY-}") echo 'export TMPDIR=$MEMORY' ;;
	esac
	echo part "${@@Q}"
}

# Run a part, and show its output if it fails. It counts as one check, unless it
# prints TAP. Parts run side by side, so each keeps its numbers in a file, which
# says "failed" until the part has ended.
part() { # NAME tap|one COMMAND...
	local name=$1 kind=$2 begin=$EPOCHREALTIME rc report='' verdict=ok
	local JOB_LOGS=$LOG/${name// /-} # a folder for parallel.bash
	local file=$JOB_LOGS.log tally=$LOG/tally/${JOB_LOGS##*/}
	local passed=1 failed=0 skipped=0 TIMEFORMAT='%0U %0S' user system
	[ ! -e "$LOG/tally/.stopped" ] || exit
	part_script "$@" >"$JOB_LOGS.again" # this and the next file are for stage_failed()
	: >"$JOB_LOGS.failed"
	[ "$kind" != tap ] || local -x FAILURES=$PWD/$JOB_LOGS.failed
	echo 0 1 0 >"$tally"
	(time { ("${@:3}") >"$file" 2>&1; }) 2>"$file.time" # the command may call exit
	rc=$?
	read -r user system <"$file.time"
	if [ "$kind" = tap ]; then
		read -r passed failed skipped < <(count "$file")
		report=$(show_failures "$file")
	fi
	# Something died without printing "not ok", or no test has run.
	if ((failed == 0 && (rc != 0 || passed + skipped == 0))); then
		[ "$kind" = tap ] || passed=0
		failed=1 report=$(tail -n 60 "$file")
	fi
	echo "$passed $failed $skipped" >"$tally"
	((failed == 0)) || verdict=FAILED
	printf '%s%-28s %5d s, %4d s of processor time  %s\n' "${report:+$report$'\n'}" \
		"$name" $(((${EPOCHREALTIME/./} - ${begin/./}) / 1000000)) \
		$((user + system)) $verdict
	((failed == 0))
}

summary() {
	cat "$LOG"/tally/* | awk '
		{ passed += $1; failed += $2; skipped += $3 }
		END {
			printf "%d passed, %d failed%s\n", passed, failed,
				skipped ? ", " skipped " skipped" : ""
			exit failed || !passed
		}'
}

# Run a command with the processor time that nothing else wants. It may be kept
# waiting for minutes, so limits that only end a hang are raised.
idle() ( # COMMAND...
	chrt --idle --pid 0 $BASHPID
	BATS_TEST_TIMEOUT=3600 UNIT_TIMEOUT=3600 "$@"
)

# Run a program with private mounts, so that the namespaces of other parts keep no copies
# of them, and with SIGINT, which the shell ignores in background jobs.
isolated() { # PROGRAM [ARG...]
	unshare --mount env --default-signal "$@" </dev/null
}

# ---- What the parts do ----

build() { # ARG...
	make -s -j"$CPUS" WERROR=-Werror "$@"
}

# Full optimization would take three times as long. Without it, gcc does not see how
# long a formatted number can be.
build_with() { # SANITIZERS FOLDER ARG...
	build CFLAGS='-Og -g1 -Wno-format-truncation' SAN="$1" O="$2" "${@:3}"
}

# A security module or a seccomp filter may forbid mounts, which only an attempt shows.
try_mount() {
	local dir
	dir=$(mktemp -d "$DISK/mount.XXXXXX") && mkdir "$dir/mnt" || return
	build/ringfs mount --state "$dir/state" --name probe --bind 127.0.0.1:0 "$dir/mnt" ||
		die "ringfs cannot mount here, so the tests cannot run"
	build/ringfs umount "$dir/mnt"
}

# Check that install creates exactly these files, and that uninstall removes
# them.
install_and_back() {
	local root=$PWD/$LOG/root want verb
	rm -rf "$root"
	build DESTDIR="$root" prefix=/usr install || return
	want=$(
		echo usr/bin/ringfs
		echo usr/sbin/mount.ringfs
		echo usr/share/bash-completion/completions/ringfs
		echo etc/ringfs.conf
		echo usr/lib/systemd/system-sleep/ringfs
		[[ ! -e build/ringfs-static && ! -e build/ringfs-to-install ]] ||
			echo usr/lib/ringfs/ringfs-static
		[ ! -e build/licenses ] || (cd build && printf 'usr/share/doc/ringfs/%s\n' licenses/*)
		for unit in fs/packaging/units/*.{service,socket}; do
			echo "usr/lib/systemd/system/${unit##*/}"
		done
		for example in man/examples/*; do
			echo "usr/share/doc/ringfs/examples/${example##*/}"
		done
		for page in man/*.[1-8].md; do
			page=${page%.md}
			echo "usr/share/man/man${page##*.}/${page##*/}"
		done
		for page in {mount.ringfs.8,ringfs.conf.5} \
			ringfs-{attributes.5,mount.1,queues.7,recipes.7,run.1,special.7,upgrade.7}; do
			echo "usr/share/man/man${page##*.}/$page"
		done
		# Each subcommand has a page, or a link to one.
		for verb in $(build/ringfs --help | sed -n '/^Subcommands:/,/^$/s/^  \([a-z-]*\) .*/\1/p'); do
			[[ $verb == queues || $verb == upgrade ]] ||
				compgen -G "man/ringfs-$verb.*.md" >/dev/null ||
				echo "usr/share/man/man1/ringfs-$verb.1"
		done
	)
	diff <(sort <<<"$want") <(cd "$root" && find . ! -type d -printf '%P\n' |
		sort) || return
	[ "$(readlink "$root/usr/sbin/mount.ringfs")" = /usr/bin/ringfs ] || return
	build DESTDIR="$root" prefix=/usr uninstall || return
	[ -z "$(find "$root" ! -type d)" ]
}

# Below, each TAG selects tests: +NAME or -NAME, as in runner/select.bash.

unit_programs() { # FOLDER TAG...
	local sources
	sources=$(tests/runner/select.bash "${@:2}" tests/unit/*/*_test.c) &&
		sed "s|^|$1/|; s|\.c\$||" <<<"$sources"
}

unit() { # FOLDER JOBS TAG...
	unit_programs "$1" "${@:3}" | TMPDIR=$MEMORY tests/runner/parallel.bash "$2" "$JOB_LOGS"
}

# Optimization is worth its time only for the programs that compute, and for the
# protocols that they run.
build_unit() { # FOLDER SANITIZERS TAG...
	local computing waiting objects
	computing=$(unit_programs "$1" +virtual "${@:3}") || return
	waiting=$(unit_programs "$1" -virtual "${@:3}") || return
	objects=$(find ring gossip -name '*.c' | sed "s|^|$1/|; s|c\$|o|")
	# shellcheck disable=SC2046,SC2086 # lists of paths
	build_with "$2" "$1" $objects $(printf '%s.o ' $computing) &&
		build_with "$2" "$1" CFLAGS='-O0 -g1 -Wno-format-truncation' $computing $waiting
}

# Print the bats files, except those with their own part or target of make: first those
# with several nodes, which take longest, and in each group the largest first.
bats_files() {
	local several='^load (\.\./)+(hosts|cluster)|^# Several nodes' files
	# shellcheck disable=SC2010 # names without blanks
	mapfile -t files < <(shopt -s nullglob; ls -S tests/*/*.bats tests/*/*/*.bats |
		grep -vE '^tests/(compat/|runner/|system/|status/page\.bats)')
	grep -lE "$several" "${files[@]}"
	grep -LE "$several" "${files[@]}"
}

select_bats() { # TAG...
	# shellcheck disable=SC2046,SC2086 # names without blanks
	tests/runner/select.bash "$@" ${TEST_FILES:-$(bats_files)}
}

# Run shell tests with the program in FOLDER.
shell_tests() { # FOLDER JOBS TAG...
	select_bats "${@:3}" |
		RINGFS_BIN=$PWD/$1/ringfs BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-600} \
			tests/runner/parallel.bash "$2" "$JOB_LOGS"
}

real_tests() { # FOLDER JOBS TAG...
	shell_tests "$@" -virtual -manual
}

manual_tests() { # FOLDER TAG...
	TMPDIR=$DISK shell_tests "$1" "$CPUS" +manual "${@:2}"
}

simulation() { # FOLDER TAG...
	shell_tests "$1" "$CPUS" +virtual "${@:2}"
}

separate_tests() { # FILE...
	BATS_TEST_TIMEOUT=600 tests/runner/parallel.bash "$CPUS" "$JOB_LOGS" "$@"
}

sanitized() { # COMMAND...
	ASAN_OPTIONS=detect_leaks=1 UBSAN_OPTIONS=print_stacktrace=1:halt_on_error=1 "$@"
}

# ---- Stages ----

# Build and run unit tests. Those in real time must not run at idle priority.
unit_parts() { # NAME FOLDER SANITIZERS TAG...
	part "build $1" one idle build_unit "${@:2}" || return
	part "$1 in real time" tap unit "$2" "$CPUS" -virtual "${@:4}" &
	local real_time=$! # part() changes $!
	part "$1" tap idle unit "$2" "$CPUS" +virtual "${@:4}"
	wait $real_time
}

# Run shell tests as a part, but leave the timed ones to run_timed().
shell_part() { # NAME FOLDER JOBS TAG...
	if [ -n "$(select_bats "${@:4}" +timed)" ]; then
		part_script "timed $1" tap shell_tests "$2" 1 "${@:4}" +timed >"$DISK/timed $1"
		[ -n "$(select_bats "${@:4}" -timed)" ] || return 0
	fi
	part "$1" tap shell_tests "${@:2}" -timed
}

real_part() { # NAME FOLDER JOBS TAG...
	shell_part "$@" -virtual -manual
}

# Run a part without which the others are pointless. If it fails, no further part begins.
required_part() { # NAME COMMAND...
	part "$1" one "${@:2}" || { stop_parts && exit 1; }
}

build_and_mount() {
	required_part "build" build all tools
	required_part "mount" try_mount
}

stage_lint() {
	part "lint" one tests/lint.bash &
	part "tidy" one build tidy
	wait
}

stage_check() {
	build_and_mount
	{
		part "layers" one idle tests/layers.bash
		part "install" one idle install_and_back
		part "simulation" tap idle simulation build +check
	} &
	unit_parts "unit" build '' +check &
	TMPDIR=$DISK real_part "bats" build $((4 * CPUS)) +check
	wait
}

stage_ci() {
	stage_manual &
	sanitized unit_parts "sanitized unit" build/san address,undefined &
	part "other simulation" tap idle simulation build -check &
	(stage_other_bats) # in a subshell, which waits only for its own jobs
	part "compat" tap tests/compat/run.bash short
	wait
}

stage_manual() {
	TMPDIR=$DISK shell_part "manual" build "$CPUS" +manual
}

stage_other_bats() {
	{
		part "build plain" one build plain &&
			TMPDIR=$MEMORY real_part "plain bats" build/plain "$CPUS" +plain
		PERSISTENT=no TMPDIR=$MEMORY real_part "not-persistent bats" \
			build "$CPUS" +not-persistent
		SHARED_COMMITS=no TMPDIR=$MEMORY real_part "separate bats" build "$CPUS" +separate
	} &
	TMPDIR=$DISK real_part "other bats on disk" build "$CPUS" -check +disk &
	TMPDIR=$MEMORY real_part "other bats" build $((3 * CPUS)) -check -disk
	part "page" tap separate_tests tests/status/page.bats
	wait
}

stage_guards() {
	part "build guards" one build all build/tests/unit/node/message_test &&
		part "guards" tap separate_tests tests/runner/guards/*.bats
}

stage_extended() {
	stage_guards
	part "build benches" one idle build benches
	part "build clang" one idle build O=build/clang CC=clang-22 CFLAGS=-O0 all unit tools benches
	unit_parts "other unit" build '' -check
	SHARED_COMMITS=no TMPDIR=$DISK real_part "separate check" build $((3 * CPUS)) +separate-all
	stage_chaos
	stage_repair
	stage_sanitized
	stage_fuzz
}

build_checked() {
	part "build checked" one build checked
}

stage_chaos() {
	local -x RINGFS_BIN=$PWD/build/checked/ringfs
	build_checked || return
	SIEGE=1 part "chaos" one isolated tests/chaos.bash 903 "$CHAOS_SECONDS" 5 owner
	SHARED_COMMITS=no part "separate chaos" one isolated tests/chaos.bash 904 "$CHAOS_SECONDS"
	part "jobs" one isolated tests/system/jobs.bash 1 60
}

stage_repair() {
	build_checked || return
	TMPDIR=$DISK real_part "repair" build/checked $((3 * CPUS)) +repair
}

build_sanitized() {
	part "build sanitized" one build_with address,undefined build/san all tools
}

stage_sanitized() {
	build_sanitized || return
	ROUNDS=${ROUNDS:-5} TMPDIR=$MEMORY sanitized \
		real_part "sanitized bats" build/san $((2 * CPUS)) +sanitized
}

stage_fuzz() {
	part "fuzz" tap tests/fuzz.bash "$FUZZ_SECONDS"
}

stage_unit() {
	part "unit" tap unit build $((3 * CPUS))
}

stage_bats() {
	part "simulation" tap idle simulation build &
	TMPDIR=$DISK real_part "bats" build $((4 * CPUS))
	stage_manual
	wait
}

# ThreadSanitizer would turn vfork() into fork(), whose child cannot tell its
# parent why a command does not start.
stage_threads() {
	part "build threads" one build_with thread build/tsan \
		CPPFLAGS=-Dvfork=__vfork all tools unit || return
	TSAN_OPTIONS=suppressions=$PWD/tests/runner/tsan.supp \
		part "unit threads" tap unit build/tsan "$CPUS" +threads
	TMPDIR=$MEMORY real_part "bats threads" build/tsan "$CPUS" +threads
}

build_coverage() {
	local counters=build/tests/runner/coverage/counters.o
	build CC=gcc $counters &&
		build O=build/coverage CC=gcc CFLAGS='-Og -g --coverage -Wno-format-truncation' \
			LDFLAGS="--coverage -Wl,--wrap=__gcov_exit,--wrap=__gcov_dump $counters" \
			WERROR= all tools unit
}

stage_coverage() {
	export RINGFS_COVERAGE=$PWD/build/coverage
	part "build coverage" one build_coverage || return
	find build/coverage -name '*.gcda' -delete
	part "unit" tap unit build/coverage $((2 * CPUS))
	part "simulation" tap idle simulation build/coverage &
	TMPDIR=$DISK part "bats" tap real_tests build/coverage $((3 * CPUS))
	part "manual" tap manual_tests build/coverage
	wait
	part "coverage" one tests/runner/coverage/report.bash build/coverage && cat "$LOG/coverage.log"
}

# Print the files that differ from BASE, or are new. A branch is compared with the
# commit from which it started.
changed_files() { # PATTERN...
	local base=${BASE:-$(git rev-parse -q --verify '@{upstream}' 2>/dev/null || echo main)}
	local paths=("${@/#/:(glob)}")
	git diff --name-only --diff-filter=d --merge-base "$base" -- "${paths[@]}" &&
		git ls-files --others --exclude-standard -- "${paths[@]}"
}

# Print the changed test files, and the lines of related.bash for the program's changed files.
changed_tests() {
	local sources
	changed_files 'tests/**/*.bats' 'tests/unit/*/*_test.c' &&
		sources=$(changed_files {fs,ring,gossip}'/**/*.[ch]') || return
	# shellcheck disable=SC2086 # a list of paths
	[ -z "$sources" ] || tests/runner/related.bash $sources
}

stage_changed() {
	local own_target='^tests/(system|runner|.*/slow)/' list=$DISK/changed programs files
	required_part "changes" changed_tests
	sed -En 's/(.*)\t(.*)/check: for \1: \2/p; s/^(fs|ring|gossip)\/.*/check: found no test for &/p' \
		"$LOG/changes.log"
	grep -oP '(^|\t)\Ktests/.*' "$LOG/changes.log" | sort -u >"$list"
	grep -E "$own_target" "$list" | sed 's/.*/check: left out: &; see tests\/README.md/'
	programs=$(sed -n 's|^\(.*\)\.c$|build/\1|p' "$list")
	files=$(grep -vE "$own_target|\.c\$" "$list")
	[ -n "$programs$files" ] || { echo "check: there is no changed test file to run" && return; }
	# shellcheck disable=SC2086 # lists of paths
	required_part "build" build all tools $programs
	# shellcheck disable=SC2086
	[ -z "$programs" ] || TMPDIR=$MEMORY part "changed unit" tap separate_tests $programs
	[ -z "$files" ] ||
		TEST_FILES=$files TMPDIR=$DISK shell_part "changed bats" build $((3 * CPUS))
}

failed_parts() {
	awk '$2 > 0 { sub(/.*\//, "", FILENAME); print FILENAME }' "$LOG"/tally/*
}

# Keep the results of the failed parts, which stand until those have run again, and of the builds.
forget_passed_parts() {
	local failed tally
	[ -d "$LOG/tally" ] || die "there is no last run"
	failed=$(failed_parts) || exit
	[ -n "$failed" ] || { echo "check: nothing has failed in the last run" && exit; }
	rm -f "$LOG/tally/.stopped"
	for tally in "$LOG"/tally/*; do
		[[ ${tally##*/} == build* ]] || grep -qxF "${tally##*/}" <<<"$failed" || rm "$tally"
	done
}

# A part that does not name its failed tests, or was interrupted, runs again as a whole.
# shellcheck source=/dev/null
stage_failed() {
	local name
	for name in "$LOG"/tally/build*; do
		[ ! -e "$name" ] || (. "$LOG/${name##*/}.again") || return
	done
	for name in $(failed_parts); do
		cp "$LOG/$name.failed" "$DISK/only" &&
			(export ONLY_TESTS=$DISK/only && . "$LOG/$name.again")
	done
}

run_timed() {
	local script
	for script in "$DISK"/timed\ *; do
		[ -e "$script" ] || continue
		# shellcheck source=/dev/null
		(. "$script")
		rm "$script"
	done
}

main() {
	local stage
	[[ $* == failed || " $* " != *' failed '* ]] || die "the stage 'failed' runs alone"
	if [ "${1-}" = --continue ]; then
		[ -d "$LOG/tally" ] || die "there is no run to continue"
		shift
	elif [ "$*" = failed ]; then
		forget_passed_parts
	else
		rm -rf "$LOG/tally"
	fi
	(($#)) || set -- check
	for stage; do
		declare -F "stage_$stage" >/dev/null || die "no stage named $stage"
	done
	mkdir -p "$LOG/tally"
	make_folders
	trap leave_nothing EXIT
	trap interrupted INT TERM HUP
	[ "$*" = lint ] || (required_part "prerequisites" need_all)
	for stage; do
		"stage_$stage" &
		wait $! # so that a signal is handled at once
	done
	run_timed &
	wait $!
	summary
}

[[ ${BASH_SOURCE[0]} != "$0" ]] || main "$@"
