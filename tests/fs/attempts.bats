#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The path of an attempt: user.ring.path, and $RINGFS_NOTE of `ringfs work`.
# shellcheck disable=SC2016
load ../helper

local_setup() {
	need fuse getfattr setfattr
	T=$BATS_TEST_TMPDIR
	one_node --restart-grace 30s
	cd "$M" || return
}

local_teardown() {
	cd /
}

attribute() { # NAME FILE
	getfattr --absolute-names --only-values -n "user.ring.$1" "$2"
}

take() { # KEY: sets $P to the path of the new attempt
	retry_on ENOENT,EROFS mv "recover/$1" owned/
	P=$(attribute path "owned/$1")
}

is_stale() { # PATH: nothing works through it, and nothing makes it again
	run ! test -e "$1"
	run ! sh -c 'echo stale >"$0"' "$1"
	run ! touch "$1"
	run ! rm "$1"
	run ! mv "$1" done/
	run ! mkdir -p "${1%/*}"
}

@test "an attempt's path saves the note and finishes the key, but cannot change a newer job" {
	offer k
	run ! attribute path recover/k
	take k
	old=$P
	[ "$(<"$P")" = 'note of k' ]
	echo one >"$P"
	echo two >>"$P"
	[ "$(<owned/k)" = $'one\ntwo' ]
	exec 7>>"$P"
	rm "$P"
	[ ! -e keys/k ]
	is_stale "$old"
	[ ! -e keys/k ]
	offer k
	take k
	is_stale "$old"
	run ! sh -c 'echo stale >&7'
	exec 7>&-
	[ "$(<owned/k)" = 'note of k' ]
}

@test "mv of an attempt's path works as in owned/, and mv to submit/ counts no failure" {
	mkdir queues/q
	for dir in . queues/q; do
		cd "$M/$dir"
		echo note >submit/k
		take k
		stopped=$P
		mv "$P" submit/
		is_stale "$stopped"
		[ "$(attribute attempts keys/k) $(attribute cause keys/k)" = '0 stopped' ]
		take k
		is_stale "$stopped"
		run ! mv "$P" owned/
		run ! mv "$P" done/other
		mv "$P" recover/
		[ "$(attribute attempts keys/k)" = 1 ]
		take k
		mv "$P" parked/
		mv parked/k recover/
		take k
		mv "$P" done/
		[ "$(attribute result done/k) $(<done/k)" = 'succeeded note' ]
	done
}

@test "opening an attempt with > keeps the old note until the first write, and other writes work" {
	offer k
	take k
	run -137 sh -c 'exec >"$0"; kill -KILL $$' "$P"
	[ "$(<owned/k)" = 'note of k' ]
	{ echo a && echo b; } >"$P"
	[ "$(<owned/k)" = $'a\nb' ]
	run ! sh -c 'head -c 70000 /dev/zero >"$0"' "$P"
	[ "$(<owned/k)" = $'a\nb' ]
	echo renamed >owned/.new
	mv owned/.new "$P"
	[ "$(<owned/k)" = renamed ]
	echo moved >"$T/new"
	mv "$T/new" "$P"
	[ "$(<owned/k)" = moved ]
	before=$(stat -c %y owned/k)
	touch "$P"
	[ "$(stat -c %y "$P")" != "$before" ]
	truncate -s 0 "$P"
	[ ! -s owned/k ]
	setfattr -n user.ring.at -v +1h "$P"
	mv "$P" recover/
	[ "$(attribute state keys/k)" = delayed ]
}

@test "mv from another filesystem keeps a claimed key, and mv to one finishes it" {
	touch keys/k
	P=$(attribute path owned/k)
	echo moved >"$T/new"
	mv "$T/new" "$P"
	[ "$(<"$P")" = moved ]
	mv "$P" "$T/result"
	[ "$(<"$T/result")" = moved ]
	[ ! -e keys/k ]
}

@test "attempts are not listed, and cannot be created by hand" {
	touch keys/k
	P=$(attribute path owned/k)
	run -0 find . -name '*attempts*'
	output_is <<<''
	run -0 find .attempts "${P%/*}" -mindepth 1
	output_is <<<''
	run ! touch .attempts/k
	mkdir queues/q
	[ ! -e "queues/q/$P" ]
	run ! mkdir .attempts/1-1000
	run ! rmdir "${P%/*}"
	for value in '' x 0 99999999; do
		run ! setfattr -n user.ring.resumes -v "$value" "$P"
	done
	[ -e "$P" ]
}

@test "a scratch file in an attempt's directory can replace the note, survives an upgrade, and ends with the attempt" {
	mkdir queues/q
	for dir in . queues/q; do
		cd "$M/$dir"
		echo old | tee submit/k keys/other
		other=$(attribute path owned/other)
		take k
		exec 7>"$P.tmp"
		echo closed >"$P.2"
		[ ! -e "${other%/*}/k.tmp" ]
		ringfs upgrade
		echo new >&7
		exec 7>&-
		[ "$(<"$P") $(<"$P.2")" = 'old closed' ]
		mv "$P.tmp" "$P"
		sed -i s/new/newer/ "$P"
		run ! mv "$P" "$P.old"
		[[ $output == *'not permitted' ]]
		head -c 65537 /dev/zero >"$P.big"
		run ! mv "$P.big" "$P"
		exec 7<"${P%/*}"
		mv "$P" submit/
		take k
		[ -z "$(ls /dev/fd/7/)$(ls "${P%/*}")" ]
		run ! mv /dev/fd/7/k.2 /dev/fd/7/k
		run ! touch /dev/fd/7/late
		exec 7<&-
		[ "$(<"$P")" = newer ]
	done
}

@test "an open scratch file that is renamed over a held key writes to its note" {
	mkdir queues/q
	touch keys/k queues/q/keys/l
	P=$(attribute path owned/k)
	for target in "$P" queues/q/owned/l keys/m; do
		exec 7>"${target%/*}/.a"
		mv "${target%/*}/.a" "$target"
		printf one >&7
		[ "$target" != "$P" ] || ringfs upgrade
		printf two >&7
		run ! bash -c 'dd if=/dev/zero bs=64k count=1 >&7'
		[[ $output == *'File too large'* ]]
		[ "$(<"$target")" = onetwo ]
		exec 7>&-
	done
}

@test "a renamed scratch file cannot overwrite a newer note, or that of another attempt" {
	local n=0
	for change in 'echo new >owned/$k' ': >owned/.b; mv owned/.b owned/$k' 'mv owned/$k parked/' \
		'mv owned/$k recover/; retry_on ENOENT,EROFS mv recover/$k owned/'; do
		k=k$((++n))
		touch "keys/$k"
		exec 7>owned/.a
		mv owned/.a "owned/$k"
		eval "$change"
		run ! bash -c 'echo late >&7'
		[[ $output == *'Stale file handle' ]]
		exec 7>&-
	done
}

@test "writes to a scratch file fail once it has become a job" {
	mkdir queues/q
	for target in submit/n queues/q/submit/o; do
		dir=${target%/*}
		exec 7>"$dir/.a"
		exec 8<>"$dir/.a"
		mv "$dir/.a" "$dir/.b"
		run ! mv "$dir/.b" recover/refused
		echo early >&7
		mv "$dir/.b" "$target"
		for change in 'echo late >&7' 'echo x >&8' ': >/dev/fd/7'; do
			run ! bash -c "$change"
			[[ $output == *'Stale file handle' ]]
		done
		[ "$(<"${target/submit/keys}")" = early ]
		exec 7>&- 8>&-
	done
}

@test "1,000 attempts can each have a scratch file, and no single one can exhaust the quota" {
	ringfs claim k{1..1000}
	for P in $(getfattr -n user.ring.path owned/* | cut -sd'"' -f2); do echo "$P.tmp"; done >"$T/names"
	[ "$(wc -l <"$T/names")" = 1000 ]
	touch "$P".{1..15}
	xargs truncate -s 64K <"$T/names"
	run ! touch "$P.16"
	run ! truncate -s 1M "$P.1"
	echo room >submit/.other
}

# The command saves a note, then another one at each line that it is sent.
start_command() { # [OPTION]...
	mkfifo "$T/go"
	spawn "$RINGFS_BIN" work "$@" -- sh -c 'echo "$RINGFS_NOTE" >"$0.path"
		echo begun >"$RINGFS_NOTE"; read -r line <"$0"; echo "$line" >"$RINGFS_NOTE"' \
		"$T/go" 2>>"$T/log/work"
	WORKER=$!
}

survives_restarts() { # DIR [OPTION]...
	echo note >"$1/submit/k"
	cd /
	start_command --keep "${@:2}"
	wait_for 10 grep -qx begun "$M/$1/keys/k"
	P=$(<"$T/go.path")
	[ "$P" -ef "$M/$1/$(attribute path "$M/$1/owned/k")" ]
	for _ in 1 2; do
		crash_node a
		start_node a --restart-grace 30s
		wait_for 10 test -e "$P"
	done
	exec 7>"$P"
	ringfs upgrade
	[ "$(<"$P")" = begun ]
	echo x >&7
	exec 7>&-
	[ "$(<"$P")" = x ]
	echo ended >"$T/go"
	wait_for 10 grep -qx ended "$M/$1/done/k"
	is_stale "$P"
	kill "$WORKER"
	wait "$WORKER"
}

@test "RINGFS_NOTE survives retakes and an upgrade" {
	survives_restarts .
}

@test "RINGFS_NOTE survives retakes and an upgrade in a queue" {
	mkdir queues/q
	survives_restarts queues/q -Q q
}

@test "a take after a restart is a new attempt" {
	touch keys/k
	old=$(attribute path owned/k)
	cd /
	crash_node a
	start_node a --restart-grace 30s
	cd "$M"
	take k
	is_stale "$old"
	rm "$P"
}

# bats test_tags=manual
@test "the crash-safe worker of the manual cannot finish a newer job" {
	sed -n '/^    { flock -n 0/,/<"recover/p' "$ROOT/man/ringfs-tree.5.md" >"$T/worker"
	# While it works, somebody else finishes the key and claims the name again.
	printf '#!/bin/sh\n[ "$1" = good ] || { rm owned/$1; echo new >keys/$1; }\n' |
		install /dev/stdin "$T/work"
	offer good lost
	k=good PATH=$T:$PATH sh "$T/worker"
	[ ! -e keys/good ]
	run ! env k=lost PATH="$T:$PATH" sh "$T/worker"
	[ "$(<owned/lost)" = new ]
}

@test "the lookups of different attempts do not wait for each other" {
	local key paths=() path pids=() pid n_sent=0
	offer j k
	for key in j k; do
		take $key
		paths+=("$M/$P")
	done
	cd /
	[ -d "$M/.attempts" ]
	kill -STOP "$(pid_of a)"
	for path in "${paths[@]}"; do
		spawn cat "$path"
		pids+=($!)
	done
	for pid in "${pids[@]}"; do
		if wait_for 10 in_request "$pid"; then ((++n_sent)); fi
	done
	kill -CONT "$(pid_of a)"
	wait "${pids[@]}"
	((n_sent == 2))
}

# bats test_tags=sanitized
@test "a job can lock its own note under each kind of worker, and only once at a time" {
	install /dev/stdin "$T/job" <<-'EOF'
		#!/bin/sh
		exec 8>>"$RINGFS_NOTE"
		flock -n 8 && ! flock -n -s "$RINGFS_NOTE" true && echo saved >&8 &&
			flock -u 8 && flock -n "$RINGFS_NOTE" touch "$0.${RINGFS_NOTE##*/}"
	EOF
	mkdir queues/q
	local queue=()
	for dir in . queues/q; do
		rm -f "$T"/job.*
		[ "$dir" = . ] || queue=(-Q q)
		ringfs submit "${queue[@]}" work
		ringfs work "${queue[@]}" --once --attempts 1 -- "$T/job"
		[ -e "$T/job.work" ]
		ringfs once "${queue[@]}" once -- "$T/job"
		[ -e "$T/job.once" ]
		touch "$dir/submit/take"
		exec 7<>"$dir/take"
		read -r path <&7
		RINGFS_NOTE=$dir/$path "$T/job"
		rm "$dir/$path"
		exec 7<&-
	done
	offer script
	spawn "$ROOT/man/examples/recover.sh" "$M" "$T/job"
	wait_for 10 test -e "$T/job.script"
	kill $!
	wait $! || true
}

@test "owned/K stays locked by its worker, and the path of a claimed key has its own lock, too" {
	offer k
	exec 7<recover/k
	flock -n 7
	P=$(attribute path owned/k)
	exec 8<"$P"
	flock -n 8
	flock -u 8
	run -1 flock -n owned/k true
	exec 7<&- 8<&-
	touch keys/claimed
	exec 7<owned/claimed
	flock -n 7
	P=$(attribute path owned/claimed)
	exec 8<"$P"
	flock -n 8
	ringfs upgrade
	run -1 flock -n "$P" true
	exec 7<&-
	flock -n owned/claimed true
	exec 8<&-
}

@test "a wait for the lock of a job's note ends with the attempt" {
	need perl
	offer k
	exec 7<recover/k
	flock -n 7
	P=$(attribute path owned/k)
	exec 8<"$P"
	flock -n 8
	spawn perl -e 'open F, "<", $ARGV[0] or die;
		exit(!flock(F, 2) && $!{ESTALE} ? 0 : 1)' "$P" 7<&- 8<&-
	local waiter=$!
	wait_for 10 in_flock $waiter
	rm "$P"
	wait $waiter
	exec 7<&- 8<&-
}

# bats test_tags=sanitized
@test "a job's worker is seen on owned/K by everybody, and never on the path, also after an upgrade" {
	install /dev/stdin "$T/job" <<-'EOF'
		#!/bin/sh
		echo "$RINGFS_NOTE" >"$0.path"
		read -r _ <"$0.go"
		flock -n "$RINGFS_NOTE" true && touch "$0.locked"
	EOF
	install /dev/stdin "$T/taker" <<-'EOF'
		#!/bin/sh
		exec 7<>take
		RINGFS_NOTE=$(head -n 1 <&7) && export RINGFS_NOTE && "$1" && rm "$RINGFS_NOTE"
	EOF
	mkfifo "$T/job.go"
	wait_for 10 test -e take
	for kind in work once taker; do
		[ $kind = once ] || offer $kind
		case $kind in
		work) spawn "$RINGFS_BIN" work --once --attempts 1 -- "$T/job" ;;
		once) spawn "$RINGFS_BIN" once once -- "$T/job" ;;
		taker) spawn "$T/taker" "$T/job" ;;
		esac
		local worker=$!
		wait_for 10 test -s "$T/job.path"
		flock -n "$(<"$T/job.path")" true
		run -1 flock -n "owned/$kind" true
		ringfs upgrade
		flock -n "$(<"$T/job.path")" true
		run -1 flock -n "owned/$kind" true
		echo >"$T/job.go"
		wait $worker
		rm "$T/job.locked" "$T/job.path"
	done
}
