#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The claims and recovery scripts of ringfs-programming(7), in Python and Node.js.

load ../helper
load ../lib/transcript

declare -gA INTERPRETER=([py]=python3 [mjs]=node)

local_setup() {
	need fuse python3 node
	T=$BATS_TEST_TMPDIR
	cd "$T" || return
	RUNNING=()
	examples "$ROOT/man/ringfs-programming.7.md" |
		awk '$1 == "file" { name = $2 } $1 == "text" { print substr($0, 6) >name }'
	# ship(K) creates K.runs, waits until that is removed, and fails if K.fails exists.
	cat >shop.py <<-EOT
		import os, time
		def ship(key):
		    open(f"$T/{key}.runs", "x").close()
		    while os.path.exists(f"$T/{key}.runs"): time.sleep(0.02)
		    if os.path.exists(f"$T/{key}.fails"): os.remove(f"$T/{key}.fails"); raise RuntimeError("no carrier")
	EOT
	cat >shop.mjs <<-EOT
		import fs from 'node:fs';
		import { setTimeout } from 'node:timers/promises';
		export async function ship(key) {
		    const path = '$T/' + key;
		    fs.writeFileSync(path + '.runs', '', { flag: 'wx' });
		    while (fs.existsSync(path + '.runs')) await setTimeout(20);
		    if (fs.existsSync(path + '.fails')) { fs.rmSync(path + '.fails'); throw Error('no carrier'); }
		}
	EOT
	# A service, which outlives an exception.
	echo 'import time
try: import claim
except RuntimeError: time.sleep(600)' >service.py
	echo "await import('./claim.mjs').catch(() => setTimeout(() => {}, 600000));" >service.mjs
	one_node --lease 20s
}

local_teardown() {
	kill "${RUNNING[@]}" 2>/dev/null || true
	cd /
}

start() { # PROGRAM [KEY]
	spawn env -C "$M" "${INTERPRETER[${1#*.}]}" "$T/$1" "${@:2}" 2>>"$T/log/$1"
	RUNNING+=($!)
}

runs() { # KEY
	wait_for 20 test -e "$1.runs"
	[ -e "$M/owned/$1" ]
}

succeed() { # KEY
	rm "$1.runs"
	wait_for 10 test ! -e "$M/keys/$1"
}

raise() { # KEY
	touch "$1.fails"
	rm "$1.runs"
	wait_for 10 test ! -e "$1.fails"
}

kill_in() { # KEY PID
	kill -KILL "$2"
	exits_with 137 "$2"
	rm "$1.runs"
}

# Crash the daemon, and let the next one look at all keys.
restart() {
	kill_node a
	start_node a
	ls -l "$M"/{keys,owned}/* >/dev/null
	[ -z "$(ls "$M/recover")" ]
}

check_claim() { # EXTENSION COMMAND: to run while the jobs run
	start "claim.$1" good
	local good=$!
	start "service.$1" raised
	local service=$!
	start "claim.$1" killed
	local killed=$!
	for k in good raised killed; do runs $k; done
	start "claim.$1" good
	exits_with 1 $!
	grep -E 'File exists|file already exists' "log/claim.$1"
	"$2"
	succeed good
	exits_with 0 "$good"
	raise raised
	kill_in killed "$killed"
	wait_for 10 test -e "$M/recover/raised" -a -e "$M/recover/killed"
	run ! gone "$service"
}

check_recovery() { # EXTENSION
	offer k
	start "recover.$1"
	runs k
	kill_in k $!
	start "recover.$1"
	runs k
	raise k
	runs k
	restart
	succeed k
	offer later
	runs later
	succeed later
	[ "$(grep -cE '^[A-Za-z]*Error' "log/recover.$1")" = 1 ]
}

@test "claim.py finishes its key, and offers it after an exception or a kill" {
	check_claim py true
}

@test "claim.mjs finishes its key, and offers it after an exception or a kill" {
	check_claim mjs true
}

@test "claim.py does the same after a crash of the daemon" {
	check_claim py restart
}

@test "claim.mjs does the same after a crash of the daemon" {
	check_claim mjs restart
}

@test "recover.py finishes a key through a kill, an exception and a crash of the daemon" {
	check_recovery py
}

@test "recover.mjs finishes a key through a kill, an exception and a crash of the daemon" {
	check_recovery mjs
}
