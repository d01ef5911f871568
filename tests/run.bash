#!/bin/bash
# SPDX-License-Identifier: MIT
# All tests, behind `make check`. Each part prints its results and its duration
# in seconds; the last line is "N passed, N failed". With STRICT=1, as set by
# .ci/run, a skipped test counts as failed. All files are created in build/ and
# in a temporary folder, which is removed at the end, even if the run is
# interrupted.
#
# Parts can be named: tests/run.bash unit bats
#
# Random unit tests use the seed $SEED, by default 1, so that the same code always
# has the same result. `make soak` tries other seeds.
set -u
cd "$(dirname "$0")/.." || exit
export STRICT=${STRICT-} LC_ALL=C
FUZZ_SECONDS=${FUZZ_SECONDS:-5} CHAOS_SECONDS=${CHAOS_SECONDS:-120}
export LOG=build/check RINGFS_CHECK=$$ PATIENCE=${PATIENCE:-3}
passed=0 failed=0 skipped=0
SANITIZERS=address,undefined ahead=

die() {
	printf 'check: %s\n' "$*" >&2
	exit 1
}

need_all() {
	local tool
	for tool in gcc clang clang-format make pkg-config bats shellcheck groff jq \
		getfattr inotifywait fsnotifywait entr fusermount3 setpriv; do
		command -v "$tool" >/dev/null ||
			die "$tool is missing; 'make deps' and '.ci/deps test' install what is needed"
	done
	[ -e /dev/fuse ] || die "/dev/fuse is missing: the kernel has no FUSE here, or this container was not given the device (--device /dev/fuse --cap-add SYS_ADMIN)"
	{ : <>/dev/fuse; } 2>/dev/null ||
		die "/dev/fuse cannot be opened by $(id -un)"
	[ "$STRICT" != 1 ] || ((EUID == 0)) ||
		die "STRICT=1 needs root: some tests make file systems"
}

# Tests work in $DISK, and in $MEMORY if there is plenty of it, so that their
# duration does not depend on the disk.
make_folders() {
	local free
	free=$(df --output=avail -B 1M /dev/shm 2>/dev/null | tail -n 1)
	DISK=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-check.XXXXXX") || exit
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

interrupted() {
	local i pids
	trap '' INT TERM HUP
	mapfile -t pids < <(jobs -p)
	kill -TERM "${pids[@]}" 2>/dev/null
	for ((i = 0; i < 100; i++)); do # tests clean up after themselves
		mapfile -t pids < <(ours)
		((${#pids[@]})) || exit 143
		((i % 50)) || kill -TERM "${pids[@]}" 2>/dev/null
		sleep 0.1
	done
	kill -KILL "${pids[@]}" 2>/dev/null
	exit 143
}

# Count the TAP lines in FILE.
count() { # FILE
	local ok not skip
	skip=$(grep -acE '^ok .*# skip' "$1")
	ok=$(($(grep -acE '^ok ' "$1") - skip))
	not=$(grep -acE '^not ok ' "$1")
	if [ "$STRICT" = 1 ]; then
		((failed += skip))
	else
		((skipped += skip))
	fi
	((passed += ok, failed += not))
	awk '/^(not )?ok / { bad = /^not/ } bad' "$1" | head -n 200
	[ "$STRICT" != 1 ] || grep -aE '^ok .*# skip' "$1"
	grep -a '^# failed at first:' "$1"
	((not == 0))
}

# Run a part, and show its output if it fails. It counts as one check, unless it
# prints TAP.
part() { # NAME tap|one COMMAND...
	local name=$1 kind=$2 begin=$EPOCHREALTIME rc file
	shift 2
	file=$LOG/${name// /-}.log
	"$@" >"$file" 2>&1 &
	wait $! # so that a signal is handled at once
	rc=$?
	if [ "$kind" = tap ]; then
		# A program that died without printing "not ok" counts as one
		# failure.
		count "$file" && ((rc != 0)) && { ((failed++)) || true; } &&
			tail -n 40 "$file"
	elif ((rc == 0)); then
		((passed++))
	else
		((failed++))
		grep -vE '^(cc|gcc|clang) ' "$file" | tail -n 60
	fi
	awk -v n="$name" -v b="$begin" -v e="$EPOCHREALTIME" -v rc=$rc 'BEGIN {
		printf "%-24s %6.1f s  %s\n", n, e - b, rc ? "FAILED" : "ok" }'
	return $rc
}

# A failing program prints "not ok" itself, unless it crashed or a sanitizer
# ended it.
unit_one() { # PROGRAM: its output goes to a file beside it
	local begin=$EPOCHREALTIME status
	SEED=${SEED:-1} timeout 900 "$1" >"$1.log" 2>&1
	status=$?
	((status == 0)) || grep -q '^not ok' "$1.log" ||
		echo "not ok - $1: status $status" >>"$1.log"
	awk -v t="$1" -v b="$begin" -v e="$EPOCHREALTIME" 'BEGIN {
		printf "# %s: %.1f s\n", t, e - b }' >>"$1.log"
	return $status
}
export -f unit_one

# Many unit tests wait for time to pass, so run more of them at once than there
# are processors, and the longest first.
unit() { # FOLDER
	local t programs=() rc
	local long='/(group_install|group_random|records|ring_cluster.*|store|wal_fault)_test$'
	for t in tests/unit/*/*_test.c; do programs+=("$1/${t%.c}"); done
	{
		printf '%s\n' "${programs[@]}" | grep -E "$long"
		printf '%s\n' "${programs[@]}" | grep -vE "$long"
	} | xargs -P $((3 * $(nproc))) -I {} bash -c 'unit_one {}'
	rc=$?
	for t in "${programs[@]}"; do cat "$t.log"; done
	return $rc
}

log_of() { # FILE: with its room, because names may repeat
	local name=${1#tests/}
	echo "$LOG/${name//\//-}.log"
}

bats_one() { # FILE [OPTION...]
	bats --tap --timing "${@:2}" "$1" >"$(log_of "$1")" 2>&1
}
export -f log_of bats_one

# Print a regular expression that matches the names of the failed tests.
# shellcheck disable=SC2016
failed_tests() { # LOG
	sed -nE 's/^not ok [0-9]+ (.*) in [0-9]+ms.*/\1/p' "$1" |
		sed 's/[][\.*^$(){}?+|]/\\&/g; s/.*/^&$/' | paste -sd '|'
}

# Tests that failed while all others were running, on a machine with other load,
# are run once more alone. Only the second result counts, but what failed at
# first is printed.
bats_again() { # FILE
	local log rc
	log=$(log_of "$1")
	mv "$log" "$log.first"
	bats_one "$1" --filter "$(failed_tests "$log.first")"
	rc=$?
	mv "$log" "$log.again"
	{
		grep -a '^ok ' "$log.first"
		awk '/^(not )?ok / { bad = /^not/ } bad' "$log.first" |
			sed 's/^not ok [0-9]*//; s/^#*/# failed at first:/' |
			head -n 60
		cat "$log.again"
	} >"$log"
	return $rc
}

# Run files in parallel, more than there are processors, because most tests
# wait. Start with the files that use several nodes, which take longest, then
# the largest ones. With sanitizers, run only the tests of the tree and one
# cluster: the protocols are covered by the simulator and the unit tests, which
# also run with sanitizers.
run_bats() { # FOLDER all|some
	local several='^load ../(hosts|cluster)|^# Several nodes' only=. files f
	local bad rc=0
	export RINGFS_BIN=$PWD/$1/ringfs
	export BATS_TEST_TIMEOUT=${BATS_TEST_TIMEOUT:-600}
	[ "$2" = all ] ||
		only='/(fs/([^s]|s[^t]).*|gossip/(events|model|requests)|ring/cluster)\.bats$'
	mapfile -t files < <({
		grep -lE "$several" tests/*/*.bats | xargs ls -S
		grep -LE "$several" tests/*/*.bats | xargs ls -S
	} | grep -E "$only")
	mapfile -t bad < <(printf '%s\n' "${files[@]}" |
		xargs -P $((2 * $(nproc) + 1)) -I {} bash -c 'bats_one {} || echo {}')
	if ((${#bad[@]} <= 8)); then # more cannot be accidents
		for f in "${bad[@]}"; do bats_again "$f" || rc=1; done
	else
		rc=1
	fi
	for f in "${files[@]}"; do cat "$(log_of "$f")"; done
	return $rc
}

make_part() {
	make -s -j"$(nproc)" WERROR=-Werror "$@"
}

# Check that install creates exactly these files, and that uninstall removes
# them.
install_and_back() {
	local root=$PWD/$LOG/root want
	rm -rf "$root"
	make_part DESTDIR="$root" prefix=/usr install || return
	want=$(
		echo usr/bin/ringfs
		echo usr/sbin/mount.ringfs
		echo usr/share/bash-completion/completions/ringfs
		echo etc/ringfs.conf
		for unit in fs/units/*.service; do
			echo "usr/lib/systemd/system/${unit##*/}"
		done
		for page in man/*.[1-8].md; do
			page=${page%.md}
			echo "usr/share/man/man${page##*.}/${page##*/}"
		done
	)
	diff <(sort <<<"$want") <(cd "$root" && find . ! -type d -printf '%P\n' |
		sort) || return
	[ "$(readlink "$root/usr/sbin/mount.ringfs")" = /usr/bin/ringfs ] || return
	make_part DESTDIR="$root" prefix=/usr uninstall || return
	[ -z "$(find "$root" ! -type d)" ]
}

# Full optimization would take twice as long. Without it, gcc does not see how
# long a formatted number can be.
make_sanitized() {
	make_part SAN=$SANITIZERS CC=gcc \
		CFLAGS='-O1 -g1 -Wno-format-truncation' all unit tools
}

make_clang() { # for its warnings
	make_part O=build/clang CC=clang CFLAGS=-O0 all unit tools benches
}

# Compile for the later parts while tests wait.
compile_ahead() {
	chrt --idle --pid 0 $BASHPID # daemons under test go first
	make_sanitized
	make_clang
	tests/fuzz.bash 0
}

plain() { # PARTS: the number of parts
	part "build gcc" one make_part CC=gcc all unit tools benches || return
	part "install" one install_and_back
	if (($1 > 1)); then
		compile_ahead >/dev/null 2>&1 &
		ahead=$!
	fi
	TMPDIR=$MEMORY part "unit" tap unit build
	TMPDIR=$DISK part "bats" tap run_bats build all
}

sanitized() {
	export ASAN_OPTIONS=detect_leaks=1 UBSAN_OPTIONS=print_stacktrace=1
	part "build sanitized" one make_sanitized || return
	UBSAN_OPTIONS=halt_on_error=1 TMPDIR=$MEMORY \
		part "unit sanitized" tap unit build/san
	ROUNDS=${ROUNDS:-5} TMPDIR=$MEMORY \
		part "bats sanitized" tap run_bats build/san some
}

# Give random input to the decoders while a cluster is under load, with faults
# and an attacker. This takes two minutes, but little processor time.
fuzz_and_chaos() {
	local chaos
	SIEGE=1 RINGFS_BIN=$PWD/build/ringfs tests/chaos.bash 903 "$CHAOS_SECONDS" 5 owner \
		>"$LOG/chaos.log" 2>&1 &
	chaos=$!
	tests/fuzz.bash "$FUZZ_SECONDS"
	if wait $chaos; then
		echo "ok - chaos: five nodes for $CHAOS_SECONDS s"
	else
		echo "not ok - chaos"
		tail -n 60 "$LOG/chaos.log"
	fi
}

main() {
	local parts=("$@") p
	((${#parts[@]})) || parts=(form plain sanitized clang fuzz)
	need_all
	mkdir -p $LOG
	make_folders
	trap leave_nothing EXIT
	trap interrupted INT TERM HUP
	for p in "${parts[@]}"; do
		[[ $p == @(form|plain) || -z $ahead ]] || wait "$ahead"
		case $p in
		form)
			part "layers" one tests/layers.bash
			part "lint" one tests/lint.bash
			part "tidy" one make -s tidy
			;;
		plain) plain ${#parts[@]} ;;
		sanitized) sanitized ;;
		clang) part "build clang" one make_clang ;;
		fuzz) part "fuzz and chaos" tap fuzz_and_chaos ;;
		unit) TMPDIR=$MEMORY part "unit" tap unit build ;;
		bats) TMPDIR=$DISK part "bats" tap run_bats build all ;;
		*) die "no part named $p" ;;
		esac
	done
	if ((skipped > 0)); then
		echo "$passed passed, $failed failed, $skipped skipped"
	else
		echo "$passed passed, $failed failed"
	fi
	((failed == 0 && passed > 0))
}

main "$@"
