#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/demo.sh [PICTURE | --by-hand]
#
# Starts three nodes on 127.0.0.1. One claims keys and is killed, and the recovery loop
# of README.md finishes its work on the others. An application under flock then outlives
# its daemon, and crashes itself. Another order ends while that node is cut off. Finally the
# nodes share a batch, and the same node is killed again. The demo takes a few seconds and
# cleans up, even if it is interrupted.
#
# With PICTURE, the output is also drawn into that file: `make demo PICTURE=man/demo.svg`
# updates the picture in README.md. --by-hand only prints commands for the user to try.
set -u
cd "$(dirname "$0")/.." || exit
if [ "${1-}" = --by-hand ]; then
	printf '\n# To try it by hand, paste these commands. README.md continues from there.\n'
	sed -n '/^```$/q; s/^\$ //p' README.md
	exit
elif [ $# -gt 0 ]; then
	tests/demo.sh 2>&1 | tests/picture.sh "$1"
	exit "${PIPESTATUS[0]}"
fi
RINGFS_BIN=$(realpath -m "${RINGFS_BIN:-build/ringfs}")
NODES="n1 n2 n3"
D= # everything is in here
workers=()

die() {
	printf 'demo: %s\n' "$*" >&2
	exit 1
}

say() {
	printf '\n# %s\n' "$*"
}

# Show a command as it would be typed, then what it really says. It runs where
# the three mounts n1, n2 and n3 are.
run() { # COMMAND [STATUS]
	printf '$ %s\n' "$1"
	(cd "$D" && RINGFS_DEMO=$D PATH=$D/bin:$PATH bash -c "$1")
	[ $? = "${2-0}" ] || die "unexpected exit status: $1"
}

wait_for() { # SECONDS WHAT COMMAND...
	local i tries=$(($1 * 20)) what=$2
	shift 2
	for ((i = 0; i < tries; i++)); do
		"$@" >/dev/null 2>&1 && return
		sleep 0.05
	done
	die "$what: not within $((tries / 20)) s"
}

pid_of() { # NODE: who holds its state's lock
	local pid
	[ -e "$D/$1.state/lock" ] || return
	flock -n "$D/$1.state/lock" true && return
	read -r pid <"$D/$1.state/lock" && echo "$pid"
}

is_gone() { # NODE
	[ -z "$(pid_of "$1")" ]
}

# This includes a daemon's helper processes, which end after it has released its lock.
all_ended() {
	! grep -qszxF "RINGFS_DEMO=$D" /proc/[0-9]*/environ
}

# Whatever there is by then: workers, daemons, mounts, files.
clean_up() {
	local id pid
	trap '' INT TERM HUP
	# A signal may have come between the start of a worker and its entry in the list.
	for pid in "${workers[@]}" $(jobs -p); do
		kill -TERM -- "-$pid" 2>/dev/null
	done
	for id in $NODES; do
		pid=$(pid_of "$id") && kill -TERM "$pid" 2>/dev/null &&
			kill -CONT "$pid" 2>/dev/null
	done
	for id in $NODES; do
		wait_for 5 "node $id stops" is_gone "$id"
		! grep -q " $D/$id " /proc/self/mounts ||
			"$RINGFS_BIN" umount "$D/$id" 2>/dev/null ||
			fusermount3 -uz "$D/$id"
	done
	wait_for 5 "all processes end" all_ended
	rm -rf "$D"
}

free_ports() { # three that nobody listens at just now
	local port n=0
	for ((port = 7400; n < 3 && port < 7500; port++)); do
		grep -qi ":$(printf %04X "$port") " /proc/net/{tcp,udp} && continue
		echo "$port"
		((++n))
	done
}

# The script of README.md, and the commands.
make_worker() {
	mkdir "$D/bin"
	ln -s "$RINGFS_BIN" "$D/bin/ringfs"
	sed -n '/^    inotifywait -m/,/^    done$/ s/^    //p' README.md >"$D/loop"
	cat >"$D/bin/ship" <<-'EOT'
		#!/bin/sh
		echo "${PWD##*/} resumes $1: $(cat "owned/$1")"
	EOT
	cat >"$D/bin/shop" <<-'EOT'
		#!/bin/sh
		echo 'charged by the shop' >"owned/$1"
		exec sleep 60
	EOT
	cat >"$D/bin/load_truck" <<-'EOT'
		#!/bin/sh
		until [ -e ../truck ]; do sleep 0.05; done
		echo "${PWD##*/} has shipped $1" >>../shipped
	EOT
	cat >"$D/bin/square" <<-'EOT'
		#!/bin/sh
		echo "$RINGFS_NODE" >>squared
		sleep 0.3
		echo $(($1 * $1))
	EOT
	chmod +x "$D/bin/"{ship,shop,load_truck,square}
}

start() { # COMMAND: in the background, in a process group of its own
	printf '$ %s &\n' "$1"
	set -m
	(cd "$D" && RINGFS_DEMO=$D PATH=$D/bin:$PATH exec bash -c "$1") 2>>"$D/work.log" &
	workers+=($!)
	set +m
}

n3_has_a_result() { # ... and is in the middle of the next
	(($(grep -cx n3 "$D/squared") >= 2))
}

waits() { # WORKER: one of its processes has an inotify watch
	pgrep -g "$1" | sed 's|.*|/proc/&/fdinfo|' | xargs -r grep -rq '^inotify wd:'
}

all_finished() {
	[ -z "$(ls "$D/n1/keys")" ]
}

# The options of a node: an address, a state and a name of its own.
configure() { # K
	cat >"$D/n$1.conf" <<-EOT
		name = n$1
		state = n$1.state
		bind = 127.0.0.1:${ports[$1 - 1]}
		preset = local
		log-level = notice
	EOT
	(($1 == 1)) || cat >>"$D/n$1.conf" <<-EOT
		join = 127.0.0.1:${ports[0]}
		key-file = n1.state/key
	EOT
}

. tests/lib/can_mount.bash
require_fuse
for tool in fusermount3 flock inotifywait getfattr; do
	command -v $tool >/dev/null ||
		die "$tool is missing; 'make deps' installs it"
done
[ -x "$RINGFS_BIN" ] || die "$RINGFS_BIN is missing; 'make' builds it"

D=$(mktemp -d "${TMPDIR:-/tmp}/ringfs-demo.XXXXXX") || exit
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
mkdir "$D"/n{1,2,3}
make_worker
mapfile -t ports < <(free_ports)
[ ${#ports[@]} = 3 ] || die "no three ports are free from 7400 to 7499"
for k in 1 2 3; do configure $k; done

say "Three nodes, all on this machine, mount one ring."
run 'for n in n1 n2 n3; do ringfs mount --config $n.conf $n; done'
wait_for 10 "three voters" grep -qx 'voters 3' "$D/n1/status/quorum"

say "n3 claims four orders and records its progress. Nobody else can claim them."
run 'touch n3/keys/order-{1..4}'
run 'for k in n3/owned/*; do echo "charged, not yet shipped" > $k; done'
run 'touch n1/keys/order-1' 1

say "The others wait for work, with inotifywait."
run 'cat loop'
for id in n1 n2; do start "cd $id && sh ../loop"; done
for pid in "${workers[@]}"; do wait_for 5 "a worker" waits "$pid"; done

say "n3 dies."
began=$EPOCHREALTIME
run 'kill -9 $(cat n3.state/lock)'
wait_for 20 "n3's orders are finished" all_finished
took=$(((${EPOCHREALTIME/./} - ${began/./}) / 1000))

say "All four orders were finished $took ms later."
run 'ringfs ring -m n1'

say "n3 is back. Its shop claims an order with flock, and works on it."
run 'ringfs mount --config n3.conf n3'
start 'cd n3 && sh ../loop'
wait_for 5 "a worker" waits "${workers[-1]}"
start 'cd n3 && flock -n keys/order-5 shop order-5'
wait_for 10 "the shop" test -s "$D/n3/owned/order-5"

say "The daemon restarts, and the shop keeps its order."
run 'kill -9 $(cat n3.state/lock)'
wait_for 10 "n3 ends" is_gone n3
run 'ringfs mount --config n3.conf n3'
run 'ls n3/owned/order-5'

say "The shop crashes, and its order is recovered."
printf '$ kill -9 %%%%\n'
disown "${workers[-1]}"
kill -KILL -- "-${workers[-1]}"
wait_for 20 "the order is finished" all_finished

say "n3 claims another order, which is shipped as soon as the truck is there."
start "cd n3 && flock -n keys/order-6 sh -c 'load_truck order-6 && rm owned/order-6'"
wait_for 10 "the order is claimed" test -e "$D/n3/owned/order-6"

say "The truck comes during an outage: for three seconds, nobody answers n3."
run 'kill -STOP $(cat n[12].state/lock); touch truck; sleep 3; cat shipped'
run 'kill -CONT $(cat n[12].state/lock)'
wait "${workers[-1]}" || die "the order was not finished: $(cat "$D/work.log")"

say "The rm has waited for the others. So the order is finished, and was shipped once."
run 'ls n3/keys; cat shipped'

say "Now a batch: the same command on each node."
for id in n3 n2 n1; do start "seq 18 | ringfs map -m $id -Q run1 --resume -j1 -k -- square > $id.out"; done
wait_for 20 "n3 works on the batch" n3_has_a_result

say "n3 dies again, and the results on its disk are unreachable."
run 'kill -9 $(cat n3.state/lock)'
wait "${workers[-1]}" || die "the batch has failed: $(cat "$D/work.log")"

say "The output is complete and in order."
run 'paste -s -d " " n1.out'
