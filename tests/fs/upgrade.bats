#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `ringfs upgrade`: another program goes on in the daemon's place, and whoever uses
# the mount does not notice.

load ../helper
load ../hosts
load ../cluster

# The program is a copy, that can be replaced.
local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	mkdir bin
	install "$RINGFS_BIN" bin/ringfs
	OTHER=$RINGFS_BIN
	RINGFS_BIN=$BATS_TEST_TMPDIR/bin/ringfs
}

local_teardown() {
	cd /
	[ -n "${DISK-}" ] || return 0
	unmount_nodes || true # before the disk goes
	umount "$DISK" || umount -l "$DISK"
}

# As a package does it: the file is another one.
install_program() { # FILE
	install "$1" bin/new
	mv bin/new bin/ringfs
}

# Install a script that runs the commands on standard input before the program. They leave out
# the check of the options, which the daemon may run at any time.
install_wrapper() {
	cat >other <<-EOT
		#!/bin/sh
		[ "\$2" != --options ] || exec "$OTHER" "\$@"
		$(cat)
		exec "$OTHER" "\$@"
	EOT
	install_program other
}

upgrade_node() { # ID
	"$OTHER" upgrade -m "$BATS_TEST_TMPDIR/$1/mnt" && ! gone "$(pid_of "$1")"
}

upgrade() {
	upgrade_node a
}

# bats test_tags=kernels-commits,kernels
@test "open files, working directories and keys stay" {
	one_node
	touch "$M/keys/k"
	echo note >"$M/owned/k"
	exec 7<"$M/owned/k" 8>>"$M/owned/k"
	install_program "$OTHER"
	cd "$M/owned"
	upgrade
	[ "$(ls)" = k ]
	[ "$(cat <&7)" = note ]
	echo more >&8
	[ "$(cat k)" = $'note\nmore' ]
	[ "$(getfattr --only-values -n user.ring.reason k)" = claimed ]
	exec 7<&- 8>&-
	rm k
}

@test "a lock on an offer is a worker still, and its end gives the key back" {
	one_node
	offer k
	# shellcheck disable=SC2016 # the inner shell's
	spawn flock "$M/recover/k" sh -c 'echo $$ >w.new; mv w.new w; exec sleep 50'
	local worker=$!
	wait_for 10 test -e w
	upgrade
	[ -e "$M/owned/k" ]
	run -1 flock -n "$M/owned/k" true
	upgrade
	[ -e "$M/owned/k" ]
	kill -KILL "$worker" "$(<w)"
	wait_for 10 test -e "$M/recover/k"
	[ "$(getfattr --only-values -n user.ring.attempts "$M/keys/k")" = 1 ]
}

# bats test_tags=kernels-changed,kernels
@test "who waits for a lock waits on, in the same order" {
	local i
	one_node
	touch "$M/keys/k"
	exec 7<"$M/owned/k"
	flock 7
	for i in 1 2 3; do
		spawn flock "$M/owned/k" sh -c "echo $i >>order" 7<&-
		wait_for 10 in_flock $!
	done
	upgrade
	upgrade
	[ ! -e order ]
	exec 7<&-
	wait_for 10 grep -q 3 order
	[ "$(<order)" = $'1\n2\n3' ]
}

@test "a leader leads on in its term, and who waits is served after it" {
	one_node
	# shellcheck disable=SC2016 # the inner shell's
	spawn flock "$M/leaders/x" sh -c 'echo $$ >w.new; mv w.new w; exec sleep 50'
	local first=$!
	wait_for 10 test -e w
	# shellcheck disable=SC2016 # the inner shell's
	spawn flock "$M/leaders/x" sh -c 'echo $$ >next; exec sleep 50'
	local second=$!
	wait_for 10 grep -q waiting "$M/leaders/x"
	local term
	term=$(grep ^term "$M/leading/x")
	upgrade
	[ "$(grep ^term "$M/leading/x")" = "$term" ]
	[ ! -e next ]
	upgrade
	[ ! -e next ]
	kill -KILL "$first" "$(<w)"
	wait_for 10 test -s next
	[ "$(grep ^term "$M/leading/x")" != "$term" ]
	kill "$second" "$(<next)"
}

# bats test_tags=kernels
@test "watches go on, and tell of nothing that has not happened" {
	one_node
	spawn "$TOOLS/watch" "$M"/{keys,owned,recover,leaders,model,events} >events
	wait_for 10 grep -qx watching events
	offer old
	touch "$M/keys/mine"
	wait_for 10 grep -qx 'owned CREATE mine' events
	wait_for 10 grep -qx 'keys CREATE old' events
	wait_for 10 grep -qx 'recover CREATE old' events
	cp events before
	upgrade
	offer new
	wait_for 10 grep -qx 'recover CREATE new' events
	wait_for 10 grep -qx 'keys CREATE new' events
	[ "$(grep -v new events)" = "$(<before)" ]
}

@test "tail -f and ringfs tail follow a log" {
	one_node
	echo one >"$M/events/t"
	spawn tail -f "$M/events/t" >seen
	spawn "$OTHER" tail -m "$M" -n 1 t >told 2>&1
	local tail=$!
	wait_for 10 grep -qx one seen
	wait_for 10 grep -qx one told
	upgrade
	echo two >>"$M/events/t"
	wait_for 10 grep -qx two seen
	wait_for 10 grep -qx two told
	[ "$(<seen)" = $'one\ntwo' ]
	[ "$(<told)" = $'one\ntwo' ]
	kill "$tail" # it would wait for the next daemon
}

# bats test_tags=kernels
@test "what is written in parts arrives whole: values, events, scratch files, ctl" {
	one_node
	exec 5>"$M/model/v" 6>>"$M/events/t" 7>"$M/model/.s" 8<>"$M/ctl" 9>"$M/submit/k"
	printf 'half ' >&5
	printf 'half ' >&6
	printf 'half ' >&7
	printf 'claim\na\n' >&8
	printf 'half ' >&9
	upgrade
	for i in 5 6 7 9; do printf 'whole\n' >&$i; done
	printf 'b\n' >&8
	[ "$(cat <&8)" = $'ok a\nok b' ]
	exec 5>&- 6>&- 7>&- 8>&- 9>&-
	mv "$M/model/.s" "$M/model/s"
	[ "$(cat "$M"/model/{v,s} "$M/events/t")" = $'half whole\nhalf whole\nhalf whole' ]
	wait_for 10 grep -qx 'half whole' "$M/recover/k"
}

# bats test_tags=kernels
@test "a directory that is being read gives the rest, and each name once" {
	one_node
	seq 5000 | "$RINGFS_BIN" claim -m "$M" -
	exec 7< <(ls -fU "$M/keys") # stopped by the pipe
	upgrade
	[ "$(grep -c '^[0-9]' <&7)" = 5000 ]
}

@test "a program that cannot go on is not begun, and the reason is said" {
	one_node
	touch "$M/keys/k"
	printf '#!/bin/sh\necho "no such thing" >&2; exit 3\n' >other
	install_program other
	run -1 upgrade
	[[ $output == *"continues as before"*"no such thing"* ]]
	rm bin/ringfs
	run -1 upgrade
	[[ $output == *"cannot be started: No such file"* ]]
	printf 'kill -9 $$' >other
	install_program other
	run -1 upgrade
	install_program "$OTHER"
	mv a/state/key .
	run -1 upgrade
	[[ $output == *"state/key' is missing"* ]]
	mv key a/state/
	[ -e "$M/owned/k" ]
	upgrade
	[ -e "$M/owned/k" ]
}

@test "a file that only ends with 0, or hangs, does not take over" {
	one_node
	touch "$M/keys/k"
	local other
	echo '#!/bin/sh' >empty
	printf '#!/bin/sh\nexec sleep 60\n' >hangs
	for other in empty "$(type -P true)"; do
		install_program "$other"
		run -1 upgrade
		[[ $output == *"continues as before"*"is not ringfs"* ]]
	done
	install_program hangs
	run -1 upgrade
	[[ $output == *"has not answered within 5 s" ]]
	[ -e "$M/owned/k" ]
}

@test "a program that is gone after its check is no success" {
	one_node
	touch "$M/keys/k"
	install_wrapper <<<"rm $PWD/bin/ringfs"
	run -1 upgrade
	[[ $output == *"continues as before"*"cannot be started: No such file"* ]]
	[ -e "$M/owned/k" ]
	install_program "$OTHER"
	upgrade
}

@test "a program that is held up for long as it starts takes over" {
	one_node
	touch "$M/keys/k"
	install_wrapper <<-EOT
		[ "\$2" = --check ] || sleep 11
	EOT
	upgrade
	[ -e "$M/keys/k" ]
}

# What a program of another release would be told, or say.
@test "a state of another format, or a damaged one, is refused" {
	one_node
	printf 'rrfs pas\143\0\0\0' >message
	run -78 "$OTHER" takeover --check 3<message
	[[ $output == *"cannot take over from this release"* ]]
	printf 'rrfs pas\7\0\0\0' >message
	run -78 "$OTHER" takeover --check 3<message
	[[ $output == *"cannot take over from this release"* ]]
	printf 'rrfs pas\10\0\0\0and so on, but nothing that would make sense' >message
	run -78 "$OTHER" takeover --check 3<message
	[[ $output == *"does not understand"* ]]
	run -64 "$OTHER" takeover --check 3</dev/null
	install_wrapper <<-EOT
		{ printf 'rrfs pas\143\0\0\0'; tail -c +13 <&3; } >"$PWD/message"
		exec 3<"$PWD/message"
	EOT
	run -1 upgrade
	[[ $output == *"cannot take over from this release"* ]]
	touch "$M/keys/k"
}

@test "after it the node stops, and is unmounted, as ever" {
	one_node
	upgrade
	"$OTHER" umount "$M"
	wait_for 10 gone "$(pid_of a)"
	start_node a
	upgrade
	fusermount3 -u "$M"
	wait_for 10 gone "$(pid_of a)"
	start_node a
	upgrade
}

@test "a full disk refuses an upgrade, and one that fills after the check does not stop it" {
	need root
	mkdir -p a/state
	mount -t tmpfs -o size=64m,mode=700 none a/state
	DISK=$PWD/a/state
	one_node
	touch "$M/keys/k"
	local fill="cat /dev/zero >>$DISK/filler 2>/dev/null"
	# The disk fills just before the check.
	install_wrapper <<<"$fill"
	run -1 upgrade
	[[ $output == *"No space left"* ]]
	[ -e "$M/owned/k" ]
	rm "$DISK/filler"
	# It fills when the old program has ended, and has freed some space.
	install_wrapper <<-EOT
		[ "\$2" = --check ] || $fill
	EOT
	upgrade
	[ -e "$M/owned/k" ]
	[ ! -e "$DISK/ballast" ]
	rm "$DISK/filler"
	wait_for 20 touch "$M/keys/after"
}

# The node ends between the old program and the new one.
ends_during() { # STATUS COMMAND [OPTION...]
	local rc=0
	one_node "${@:3}"
	install_wrapper <<-EOT
		[ "\$2" = --check ] || $2
	EOT
	run ! upgrade
	wait_for 10 gone "$(pid_of a)"
	wait "$(pid_of a)" || rc=$?
	((rc == $1)) || fail "exit status $rc"
	rm a.pid
}

@test "a node that is stopped during it keeps its mount" {
	ends_during 0 "kill \$\$"
	df "$M" | grep -F "$M"
}

@test "with persistent=no, a node that is stopped during it is unmounted" {
	ends_during 0 "kill \$\$" -o persistent=no
	run ! is_mounted "$M"
}

@test "a node that is interrupted during it is unmounted" {
	ends_during 0 "kill -INT \$\$"
	run ! is_mounted "$M"
}

@test "with persistent=no, a node that cannot start again after all is unmounted" {
	ends_during 78 "rm $PWD/a/state/key" -o persistent=no
	run ! is_mounted "$M"
}

# bats test_tags=kernels
@test "a daemon that is killed after it is replaced as ever" {
	one_node
	touch "$M/keys/k"
	upgrade
	kill_node a
	is_mounted "$M"
	run ! touch "$M/keys/other"
	start_node a
	wait_for 10 test -e "$M/recover/k"
}

ask() { # NAME: until somebody serves it
	until printf '%s\nrest\n' "$1" |
		"$OTHER" call -m "$M" slow k >"$1" 2>"$1.err"; do
		grep -q 'nobody serves' "$1.err" || return
		sleep 0.05
	done
}

@test "who serves goes on, and who asks gets the whole answer" {
	one_node
	# shellcheck disable=SC2016 # the inner shell's
	spawn "$OTHER" serve -m "$M" slow -- sh -c 'read -r n; echo "begun $n"
		echo >"begun-$n"; until [ -e "end-$n" ]; do sleep 0.05; done
		cat; echo end'
	local server=$!
	ask x 3>&- &
	wait_for 10 test -e begun-x
	ask y 3>&- & # it waits for the first
	cd "$M/call/slow"
	upgrade
	upgrade
	[ -e k ] # each key exists there, while the directory is known
	cd "$BATS_TEST_TMPDIR"
	[ ! -e begun-y ]
	touch end-x
	wait_for 10 test -e begun-y
	upgrade
	touch end-y
	wait_for 10 grep -qx end y
	[ "$(<x)" = $'begun x\nrest\nend' ]
	[ "$(<y)" = $'begun y\nrest\nend' ]
	# ThreadSanitizer runs no signal handler in the child of a process with threads.
	if grep -q libtsan "/proc/$server/maps"; then stop_node a; else kill "$server"; fi
	wait "$server" || true
}

@test "a handler in shell that waits for a request gets one afterwards, and the caller its end" {
	one_node
	# shellcheck disable=SC2016 # the inner shell's
	spawn bash -c 'while :; do { cat <&3 | cat >&3; } 3<>"$0"; done 2>/dev/null' \
		"$M/serve/echo"
	local server=$!
	wait_for 10 cat "$M/call/echo/k"
	for i in 1 2; do
		upgrade
		{ echo "$i" >&3; timeout 20 cat <&3 >answer; } 3<>"$M/call/echo/k"
		[ "$(<answer)" = "$i" ]
	done
	kill -KILL "$server"
}

tokens() { # of all keys, and the terms of all elections, as n1 knows them
	getfattr -R -n user.ring.token "$(mnt n1)/keys" 2>/dev/null | grep '='
	grep -H ^term "$(mnt n1)"/leaders/*
}

@test "each of three nodes is upgraded again and again, and nothing moves" {
	local id round before fd fds=()
	need root
	cluster 3
	for id in n1 n2 n3; do
		claim_some "$id" 3
		insist touch "$(mnt "$id")/leaders/$id"
		exec {fd}<"$(mnt "$id")/leaders/$id"
		flock "$fd"
		fds+=("$fd")
	done
	wait_for 20 agree n1 n2 n3
	before=$(tokens)
	watch n1 recover leading
	for round in 1 2 3; do
		for id in n1 n2 n3; do
			wait_for 20 upgrade_node "$id"
			[ "$(names "$id" owned)" = "$id-1
$id-2
$id-3" ]
			[ "$(names "$id" leading)" = "$id" ]
			can_claim "$id" "new-$round-$id"
			rm "$(mnt "$id")/owned/new-$round-$id"
		done
	done
	[ "$(tokens)" = "$before" ]
	[ "$(<n1.events)" = watching ]
	kill "$WATCHER"
	for fd in "${fds[@]}"; do exec {fd}<&-; done
}

# The program waits until its node is cut off from the others.
@test "callers do not hang if the majority is lost during an upgrade" {
	need root
	cluster 3
	claim_some n1 1
	install_wrapper <<-EOT
		if [ "\$2" != --check ]; then
			touch "$PWD/begun"
			until [ -e "$PWD/cut" ]; do sleep 0.01; done
		fi
	EOT
	spawn wait_for 20 upgrade_node n1
	wait_for 20 test -e begun
	split 1 "2 3"
	touch cut
	refused n1 new
	wait_for 10 shows_nothing n1 # when its lease has run out
	run ! gone "$(pid_of n1)"
	heal
	can_claim n1 new
}

# The machine seems so busy that a thousand keys take five seconds to read, and the
# program does take that long. Meanwhile n2, the other voter, has no majority.
@test "holes 34: a start that outlasts the lease stops no command, on any node" {
	local id pids=()
	need root
	LD_PRELOAD=$TOOLS/../shim/load.so ASAN_OPTIONS=${ASAN_OPTIONS-}:verify_asan_link_order=0 \
		cluster 2
	wait_for 20 mkdir "$(mnt n1)/queues/q"
	seq 1000 | insist ringfs submit -m "$(mnt n1)" -Q q -
	for id in n1 n2; do
		# shellcheck disable=SC2016 # the inner shell's
		local command=(sh -c 'echo >>"$1"; until [ -e over ]; do sleep 0.1; done' -)
		spawn "$OTHER" once -m "$(mnt $id)" "$id" -- "${command[@]}" "$id.once"
		pids+=($!)
		spawn "$OTHER" lead -m "$(mnt $id)" --ttl 3s "$id" -- "${command[@]}" "$id.lead"
		pids+=($!)
		wait_for 20 test -e "$id.once" -a -e "$id.lead"
	done
	install_wrapper <<-EOT
		[ "\$2" = --check ] || { sleep 4; touch "$PWD/slept"; }
	EOT
	wait_for 20 upgrade_node n1
	[ -e slept ]
	can_claim n2 after
	touch over
	for id in "${pids[@]}"; do wait "$id"; done
	[ "$(cat n[12].once n[12].lead | wc -l)" = 4 ]
}

has_done() { # ID I: its user has got so far
	[ "$(<"$1.i")" -ge "$2" ]
}

# True if node ID has each of the N events that n1 wrote, once, in order. It may
# have put the first ones into the former log, because it had just joined.
has_events() { # ID N
	[ "$(cat "$1"/mnt/events/n1{.1,} 2>/dev/null)" = "$(seq 0 $(($2 - 1)))" ]
}

@test "who uses a cluster in all ways does not notice upgrades" {
	local id round users=()
	need root
	cluster 3
	cat >use <<-'EOT'
		#!/bin/bash -eE
		trap 'echo "failed: $BASH_COMMAND" >&2' ERR
		m=$1/mnt
		for ((i = 0; ; i++)); do
			echo $i >"$1.new"
			mv "$1.new" "$1.i"
			[ ! -e enough ] || exit 0
			touch "$m/keys/$1-$i"
			echo $i >"$m/owned/$1-$i"
			[ "$(<"$m/keys/$1-$i")" = $i ]
			mv "$m/owned/$1-$i" "$m/done/"
			flock "$m/leaders/$1" true
			echo $i >"$m/model/$1"
			[ "$(<"$m/model/$1")" = $i ]
			echo $i >>"$m/events/$1"
		done
	EOT
	chmod +x use
	for id in n1 n2 n3; do
		spawn ./use "$id"
		users+=($!)
	done
	for ((round = 1; round <= ${ROUNDS:-5}; round++)); do
		for id in n1 n2 n3; do wait_for 30 has_done "$id" $((round * 2)); done
		wait_for 30 upgrade_node n1
	done
	touch enough
	for id in "${users[@]}"; do wait "$id"; done
	wait_for 20 has_events n2 "$(<n1.i)"
}

@test "the recorded start command stays, unless an earlier release has damaged it" {
	one_node --weight 7
	cp a/state/launch before
	grep -q 'mount .*weight' before
	upgrade
	cmp before a/state/launch
	sed -zi 's/ mount .* / mount(null) /' a/state/launch
	upgrade
	run -1 grep -F '(null)' a/state/launch
	grep -qzxF "$M" a/state/launch
}

@test "the daemon rejects a wrong key file even if the next program does not" {
	one_node
	cp a/state/key right
	"$OTHER" keygen >a/state/key
	printf '#!/bin/sh\nexec cat <&3\n' >accepts-all
	install_program accepts-all
	run -1 upgrade
	[[ $output == *'does not match the secret key in use'* ]]
	cp right a/state/key
	install_program "$OTHER"
	upgrade
}

# A helper thread looks the cached names up a moment after their use, and needs answers for that.
@test "an upgrade is not refused just after the names in recover/ were looked up" {
	local i
	one_node
	seq 300 | ringfs submit -m "$M" -
	for i in {1..20}; do
		stat "$M/recover/"{1..300} >/dev/null
		pause "$(printf 0.%03d $((i * 5)))"
		ringfs upgrade -m "$M"
	done
}
