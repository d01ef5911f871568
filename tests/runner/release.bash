#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/runner/release.bash [STAGE...]
# `make check-release`: runs the stages of stages.bash side by side, and prints one table.
# With names, only those stages run. The status is 0 only if every stage has passed.
#
# Each stage runs in its own clone of HEAD, from which all files but its inputs are removed.
# So its result counts for every commit with the same inputs and the same command.
# Results and logs stay in build/release, and so does the clone of a stage that has failed.
# When that stage runs again, its earlier log is kept as STAGE-HASH.failed-N.log.
#
# MAX_LOAD limits the sum of the loads of the running stages.
set -u -o pipefail
cd "$(dirname "$0")/../.." || exit

RECORDS=build/release
CLEANUP_SECONDS=120 # after an interrupt, until the stages are killed
NAMES=()
declare -A LOAD COMMAND INPUTS
declare -A RECORD # the path of a stage's result, log and inputs, without the suffix
declare -A BEGAN
RUNNING=() # names, by pid

stage() { # NAME LOAD COMMAND [INPUT...]
	NAMES+=("$1")
	LOAD[$1]=$2 COMMAND[$1]=$3 INPUTS[$1]=${*:4}
}
set -f
. tests/runner/stages.bash
set +f
MAX_LOAD=${MAX_LOAD:-$((LOAD_PER_CPU * $(nproc)))}

# A stage gets only the variables that describe this machine. Others, such as TRIALS, could
# make it pass with a part of its tests.
INHERITED=(PATH HOME USER LOGNAME TERM TMPDIR {http,https,no}_proxy MIRROR RAFT_ARCHIVE
	RINGFS_RELEASES IMAGE KERNEL_CACHE ACCEL CLOCK_RATE LIMIT)
: "${RINGFS_RELEASES:=$PWD/build/releases}" "${IMAGE:=$PWD/build/machines}"
: "${KERNEL_CACHE:=$PWD/build/kernels/cache}"

die() {
	echo "check-release: $*" >&2
	exit 1
}

# ---- Inputs and results ----

list_inputs() { # NAME: prints the mode, hash and path of each
	local patterns
	read -ra patterns <<<"${INPUTS[$1]-}"
	{
		git ls-files --stage -- "${OPTIONAL[@]/#/:!}" || exit
		((${#patterns[@]} == 0)) || git ls-files --stage -- "${patterns[@]}"
	} | LC_ALL=C sort -u
}

record_inputs() { # NAME
	local inputs hash
	inputs=$(list_inputs "$1") &&
		hash=$(printf '%s\n' "$BUILD" "${COMMAND[$1]}" "$inputs" | git hash-object --stdin) ||
		return
	RECORD[$1]=$RECORDS/$1-${hash:0:12}
	cut -f 2 <<<"$inputs" >"${RECORD[$1]}.inputs"
}

has_passed() { # NAME
	grep -qs '^passed ' "${RECORD[$1]}.result"
}

# ---- One stage ----

# The removal is committed, because some stages clone their HEAD again.
make_clone() { # NAME
	local clone=$RECORDS/$1
	rm -rf --one-file-system "$clone" && git clone -q --no-checkout . "$clone" &&
		git -C "$clone" update-ref --no-deref HEAD "$COMMIT" &&
		git -C "$clone" --literal-pathspecs checkout -q "$COMMIT" \
			--pathspec-from-file=- <"${RECORD[$1]}.inputs" &&
		git -C "$clone" -c user.name=check-release -c user.email=check-release@localhost \
			commit -q --no-gpg-sign --no-verify --allow-empty -m "Keep the inputs of $1"
}

# The copies must be newer than the clone's sources, or make would build them again.
copy_build() { # NAME
	local copy=$RECORDS/$1/build
	cp -a --reflink=auto "$RECORDS/build/build" "$copy" &&
		find "$copy" -type f -exec touch -d "@$EPOCHREALTIME" {} +
}

# A failure may not happen again, so its log is never replaced.
keep_failed_log() { # NAME
	local n=1
	[ -e "${RECORD[$1]}.log" ] && ! has_passed "$1" || return 0
	while [ -e "${RECORD[$1]}.failed-$n.log" ]; do n=$((n + 1)); done
	echo "check-release: the previous log of $1 is now ${RECORD[$1]}.failed-$n.log"
	mv "${RECORD[$1]}.log" "${RECORD[$1]}.failed-$n.log"
}

# Where Linux divides the processors among sessions (autogroups, in sched(7)), these nice
# values give each stage a share in proportion to its load.
NICE_BY_LOAD=(19 7 4 2 1 0)

# The stage has its own session, so that all of it can be stopped, and as root its own
# mount namespace, so that the namespaces of other stages keep no copies of its mounts.
# Its shell holds the lock even if this script is killed. Its command does not, because a
# daemon that a failed test leaves behind would block all later runs.
start_stage() { # NAME
	local name variables=() isolated=(unshare --mount)
	local script="echo ${NICE_BY_LOAD[LOAD[$1]]-0} 2>/dev/null >/proc/self/autogroup
		trap times EXIT; { ${COMMAND[$1]}; } 9>&-"
	"${isolated[@]}" true 2>/dev/null || isolated=()
	for name in "${INHERITED[@]}"; do
		[ ! -v "$name" ] || variables+=("$name=${!name}")
	done
	echo "check-release: ${COMMAND[$1]} >${RECORD[$1]}.log"
	keep_failed_log "$1" && echo unfinished >"${RECORD[$1]}.result" && make_clone "$1" &&
		{ [ "$1" = build ] || copy_build "$1"; } || give_up "cannot prepare the stage $1"
	setsid "${isolated[@]}" env -i --default-signal -C "$RECORDS/$1" "${variables[@]}" \
		STRICT=1 sh -c "$script" </dev/null >"${RECORD[$1]}.log" 2>&1 &
	RUNNING[$!]=$1 BEGAN[$1]=$SECONDS
}

# Other stages build packages and source archives too, but from a part of the files.
declare -A PACKAGES=([dsc]='dsc|tar\.[gx]z' [deb]=deb [rpm]=rpm) # suffixes, by stage

keep_packages() { # NAME
	[ -n "${PACKAGES[$1]-}" ] || return 0
	mkdir -p "${RECORD[$1]}.packages" &&
		find "$RECORDS/$1/build" -maxdepth 1 -regextype egrep -regex ".*\.(${PACKAGES[$1]})" \
			-exec cp -t "${RECORD[$1]}.packages" {} +
}

# A result can be reused after build/ has received the packages of another commit.
copy_packages() {
	local name
	for name in "${!PACKAGES[@]}"; do
		! has_passed "$name" || cp -r "${RECORD[$name]}.packages/." build/ || return
	done
}

await_stage() {
	local pid name result=passed
	wait -n -p pid "${!RUNNING[@]}" || result=FAILED
	name=${RUNNING[pid]}
	unset "RUNNING[pid]"
	[ $result = FAILED ] || keep_packages "$name" || result=FAILED
	echo "check-release: $name $result"
	echo "$result $((SECONDS - BEGAN[$name]))" >"${RECORD[$name]}.result"
	if [ $result = FAILED ]; then
		tail -n 20 "${RECORD[$name]}.log"
	elif [ "$name" != build ]; then
		rm -rf --one-file-system "${RECORDS:?}/$name"
	fi
}

# ---- The pool ----

fits() { # NAME
	local name sum=${LOAD[$1]}
	for name in "${RUNNING[@]}"; do sum=$((sum + LOAD[$name])); done
	((${#RUNNING[@]} == 0 || sum <= MAX_LOAD))
}

run_stages() { # NAME...
	local name waiting
	while (($# + ${#RUNNING[@]} > 0)); do
		waiting=()
		for name; do
			if fits "$name"; then start_stage "$name"; else waiting+=("$name"); fi
		done
		set -- "${waiting[@]}"
		await_stage
	done
}

# Only the latest build is kept, so the results of earlier ones no longer count.
build_once() {
	COMMAND[build]=$BUILD LOAD[build]=$MAX_LOAD
	record_inputs build || exit
	! has_passed build || [ ! -d "$RECORDS/build/build" ] || return 0
	rm -f "$RECORDS"/build-*.result
	run_stages build
	has_passed build || give_up "the build has failed"
}

# ---- The table ----

print_row() { # NAME
	local result='not run' seconds=''
	[ ! -s "${RECORD[$1]}.result" ] || read -r result seconds <"${RECORD[$1]}.result"
	printf '%-15s %-10s %7s  %s\n' "$1" "$result" "$seconds" "${COMMAND[$1]}"
}

# Fails unless all stages have passed.
print_table() {
	local name n_passed=0
	printf '\n%-15s %-10s %7s  %s\n' STAGE RESULT SECONDS COMMAND
	for name in "${NAMES[@]}"; do
		print_row "$name"
		! has_passed "$name" || n_passed=$((n_passed + 1))
	done
	echo "$n_passed of ${#NAMES[@]} stages have passed for ${COMMIT:0:8}." \
		"This run took $SECONDS s; the logs are in $RECORDS"
	((n_passed == ${#NAMES[@]}))
}

# Tests clean up after the shell of their stage has ended, so wait for the process group.
# A stage that has only just started has no group yet.
stop_stages() {
	local pids pid deadline=$((SECONDS + CLEANUP_SECONDS))
	trap '' INT TERM HUP
	pids=$(jobs -p)
	for pid in $pids; do kill -TERM -- "$pid" "-$pid" 2>/dev/null; done
	for pid in $pids; do
		while ((SECONDS < deadline)) && kill -0 -- "-$pid" 2>/dev/null; do sleep 0.1; done
		kill -KILL -- "-$pid" 2>/dev/null
	done
	wait
	print_table
}

give_up() { # REASON
	stop_stages
	die "$1"
}

(($#)) || set -- "${NAMES[@]}"
for name; do
	[[ -n $name && -n ${COMMAND[$name]-} ]] ||
		die "there is no stage '$name'; the stages are: ${NAMES[*]}"
done
[[ $MAX_LOAD =~ ^[1-9][0-9]{0,3}$ ]] || die "MAX_LOAD must be a number from 1 to 9999"
changes=$(git status --porcelain --untracked-files=normal) && [ -z "$changes" ] ||
	die "commit or remove the changes that 'git status' shows"
COMMIT=$(git rev-parse HEAD)
mkdir -p $RECORDS && exec 9>$RECORDS/lock || exit
flock -n 9 || die "another run, or a stage of a killed run, still holds $RECORDS/lock"
pending=()
for name in "${NAMES[@]}"; do
	record_inputs "$name" || exit
	[[ " $* " != *" $name "* ]] || has_passed "$name" || pending+=("$name")
done
trap 'stop_stages; exit 130' INT TERM HUP
((${#pending[@]} == 0)) || build_once
run_stages "${pending[@]}"
copy_packages || die "cannot copy the packages to build/"
print_table
