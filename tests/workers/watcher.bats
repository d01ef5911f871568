#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The README's claim and recovery script, word for word, on mounts without options.
# shellcheck disable=SC2016 # the handler's shell expands them
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse inotifywait getfattr
	cd "$BATS_TEST_TMPDIR" || return
	sed -n '/^    inotifywait -m/,/^    done$/p' "$ROOT/README.md" >script
	[ "$(wc -l <script)" = 5 ]
	mkdir bin
	touch shipped
	ORDERS=(order-{1..6})
	handler <<<:
}

local_teardown() {
	kill -- "${SCRIPTS[@]}" 2>/dev/null || true
}

# Make the program `ship`, which runs standard input and then records the key and its note.
handler() {
	{
		echo "#!/bin/sh -e"
		echo "T='$PWD'"
		cat
		echo 'echo "$1: $(cat "owned/$1")" >>"$T/shipped"'
	} | install /dev/stdin bin/ship
}

start_script() { # ID...
	local id
	for id; do
		PATH=$PWD/bin:$PATH spawn setsid env -C "$(mnt "$id")" sh "$PWD/script" 2>>said
		SCRIPTS+=("-$!")
		wait_for 20 is_watching $!
	done
}

is_watching() { # PROCESS-GROUP
	has_watch "$(pgrep -g "$1" -x inotifywait)"
}

claim_orders() { # ID
	local key
	for key in "${ORDERS[@]}"; do
		insist sh -c 'echo charged >"$0"' "$(mnt "$1")/keys/$key"
	done
}

has_no_keys() {
	[ -z "$(names n1 keys)" ]
}

each_is_shipped_once() { # NOTE
	wait_for 60 has_no_keys
	diff <(sort shipped) <(printf '%s\n' "${ORDERS[@]/%/: $1}")
}

@test "the README's script survives a restart of its daemon, and then the death of a machine" {
	cluster 3
	start_script n1 n2
	kill_node n1
	back 1
	stop_node n2
	back 2
	claim_orders n3
	kill_node n3
	each_is_shipped_once charged
}

@test "the README's claim finishes its key, and leaves it to the script if its handler is killed" {
	cluster 1
	sed -n '/^    flock -n keys/p' "$ROOT/README.md" >claim
	PATH=$PWD/bin:$PATH env -C "$(mnt n1)" sh "$PWD/claim"
	has_no_keys
	handler <<<'[ -s "owned/$1" ] || { echo charged >"owned/$1" && kill -9 $$; }'
	PATH=$PWD/bin:$PATH run -137 env -C "$(mnt n1)" sh "$PWD/claim"
	start_script n1
	wait_for 60 has_no_keys
	diff shipped <(printf 'order-43: %s\n' '' charged)
}

@test "the README's script gets the keys that waited before it started" {
	cluster 1
	claim_orders n1
	unmount_node n1
	back 1
	wait_for 20 eval '(($(names n1 recover | wc -l) == 6))'
	start_script n1
	each_is_shipped_once charged
}

@test "the README's script ships an order once if the daemon restarts under its application" {
	cluster 3
	start_script n1 n2 n3
	claim_orders n3
	kill_node n3
	back 3
	each_is_shipped_once charged
	for key in "${ORDERS[@]}"; do
		run ! sh -c 'echo charged >"$0"' "n3/mnt/owned/$key"
	done
	has_no_keys
	each_is_shipped_once charged
}

@test "the README's script resumes from progress that was saved in recover/" {
	cluster 1
	for key in "${ORDERS[@]}"; do
		ringfs submit -m n1/mnt --note charged "$key"
		wait_for 20 shows n1 recover "$key"
		echo packed >"n1/mnt/recover/$key"
	done
	start_script n1
	each_is_shipped_once packed
}

@test "the README's script gets a crashed application's orders by the remedy that status names" {
	cluster 1
	start_script n1
	claim_orders n1
	ringfs queue -m n1/mnt / unattended=1s
	wait_for 20 has_condition n1 keys_unattended
	run -1 ringfs status -m n1/mnt --check
	[ ! -s shipped ]
	for key in "${ORDERS[@]}"; do mv "n1/mnt/owned/$key" n1/mnt/recover/; done
	each_is_shipped_once charged
	ringfs status -m n1/mnt --check
}

@test "the README's script retries a failing handler from its checkpoint, and parks a hopeless one" {
	cluster 3
	handler <<-'EOF'
		echo "$1" >>"$T/runs"
		[ "$1" != hopeless ]
		[ "$(cat "owned/$1")" = packed ] || { echo packed >"owned/$1" && exit 1; }
	EOF
	start_script n1 n2
	claim_orders n3
	can_claim n3 hopeless
	kill_node n3
	wait_for 120 shows n1 parked hopeless
	insist rm n1/mnt/parked/hopeless
	each_is_shipped_once packed
	[ "$(grep -c order runs)" = 12 ]
	[ "$(grep -c hopeless runs)" = 4 ] # The node's death was its first failure.
}
