#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/batch/hosts/bench.bash [PART...]
# Parts: sent first many short large
# `map -S` on the hosts of tests/lib/logins.bash, which needs root. They share this
# machine's processors, so many hosts cost more here than in a real fleet.
set -u
cd "$(dirname "$0")/../../.." || exit
ROUNDS=${ROUNDS:-3} N_HOSTS=${N_HOSTS:-30} N_SHORT=${N_SHORT:-3000}
bats_require_minimum_version() { :; }
skip() { echo "bench: $*" >&2 && exit 1; }
# shellcheck source=tests/helper.bash
. tests/helper.bash
# shellcheck source=tests/hosts.bash
. tests/hosts.bash
# shellcheck source=tests/lib/logins.bash
. tests/lib/logins.bash
# shellcheck source=tests/bench/rows.bash
. tests/bench/rows.bash
[[ $ROWS == /* ]] || ROWS=$PWD/$ROWS
[ "$RINGFS_BIN-static" -ot "$RINGFS_BIN" ] || RINGFS_BIN+=-static

now_ms() { echo $((${EPOCHREALTIME/./} / 1000)); }

SHARED='ssh -o ControlMaster=auto -o ControlPath=/tmp/%h -o ControlPersist=600'

open_connections() {
	local k
	for k in 1 2 3; do as_ann sh -c "$SHARED n$k true" </dev/null >/dev/null 2>&1; done
}

sent() { # as ssh counts them, from a binary that has its debug information
	cp "$RINGFS_BIN" ../bin/unstripped
	as_ann unstripped map -S n1 --ssh 'ssh -v -E ssh.log' true ::: 1
	wait_for 10 grep -q ^Transferred ssh.log
	limit "bytes sent to a bare host" \
		"$(awk '/^Transferred/ { print int($3 / 1000) }' ssh.log)" kB "<=3000"
}

until_first() { # N [TOOL...]: prints the milliseconds until the first result, on N hosts
	local begin
	(($# > 1)) || set -- "$1" ringfs map
	begin=$(now_ms)
	seq "$1" | as_ann "${@:2}" -S "$(seq -s , -f n%g "$1")" -- echo | {
		read -r _ && echo $(($(now_ms) - begin)) && cat >/dev/null
	}
}

rate_of() { # COMMAND...: prints items per second; COMMAND must print them all
	local begin
	begin=$(now_ms)
	seq "$N_SHORT" | as_ann "$@" | cmp - <(seq "$N_SHORT") >&2 &&
		quotient $((N_SHORT * 1000)) $(($(now_ms) - begin))
}

# Without shared connections and -j, parallel logs in several times to probe each host.
first() {
	local i
	open_connections
	for ((i = 0; i < ROUNDS; i++)); do
		sample bare "$(until_first 3 ringfs map -k -j4 --ssh "$SHARED")"
		sample parallel "$(until_first 3 parallel --will-cite -k -j4 --ssh "$SHARED")"
	done
	versus "first result, 3 bare hosts" bare parallel ms "parallel -S" "<=6"
	as_ann ringfs up n1 n2 n3 >/dev/null
	for ((i = 0; i < ROUNDS; i++)); do sample up "$(until_first 3)"; done
	limit "first result, on a ring that is up" "$(median up)" ms "<=1000"
	as_ann ringfs down --remove n1 n2 n3
}

many() {
	local i
	for ((i = 0; i < ROUNDS; i++)); do
		sample many "$(until_first "$N_HOSTS")"
		sample few "$(until_first 3)"
	done
	UNLIKE="all hosts share the processors of one machine" \
		versus "first result, $N_HOSTS bare hosts" many few ms "on 3" "<=2"
}

short() {
	local i
	# shellcheck disable=SC2016 # the hosts' shell expands it
	local script='sleep 0.01; echo $1'
	printf '#!/bin/sh\n%s\n' "$script" >short
	chmod 755 short
	open_connections
	for ((i = 0; i < ROUNDS; i++)); do
		sample ours "$(rate_of ringfs map -k -S 4/n1,4/n2,4/n3 -- /mnt/work/short)"
		((i == 0)) || continue # It is much slower, so it also gets fewer commands.
		sample theirs "$(N_SHORT=$((N_SHORT / 4)) rate_of parallel --will-cite -k \
			--ssh "$SHARED" -S 4/n1,4/n2,4/n3 /mnt/work/short)"
	done
	UNLIKE="parallel gets open connections; ringfs logs in, makes its ring, and removes it" \
		versus "$N_SHORT commands of 10 ms, by ssh" ours theirs /s "parallel -S" ">=2"
}

until_printed() { # COMMAND...: it must print 10 MB for each item
	local begin
	begin=$(now_ms)
	(($(seq 40 | as_ann "$@" | wc -c) == 400000000)) && echo $(($(now_ms) - begin))
}

large() {
	local i
	head -c 10000000 /dev/urandom >blob
	printf '#!/bin/sh\nexec cat /mnt/work/blob\n' >large
	chmod 755 large blob
	open_connections
	for ((i = 0; i < ROUNDS; i++)); do
		sample "map large" "$(until_printed ringfs map -k --ssh "$SHARED" \
			-S 4/n1,4/n2,4/n3 -- /mnt/work/large)"
		sample "parallel large" "$(until_printed parallel --will-cite -k --ssh "$SHARED" \
			-S 4/n1,4/n2,4/n3 /mnt/work/large)"
	done
	versus "40 outputs of 10 MB, by ssh" "map large" "parallel large" ms "parallel -S" "<=1.5"
}

# The tests' wire is a program, which drops packets when a file is sent.
use_bridge() {
	local k
	on 0 ip link add br0 up type bridge || return 0
	kill "$WIRE"
	for ((k = 1; k <= HOSTS; k++)); do on 0 ip link set "w$k" master br0; done
}

clean_up() {
	local_teardown
	hosts_gone
	rm -rf "$BATS_TEST_TMPDIR"
}

(($# > 0)) || set -- sent first many short large
BATS_TEST_TMPDIR=$(mktemp -d)
trap clean_up EXIT
mkdir "$BATS_TEST_TMPDIR/log"
[[ " $* " == *" many "* ]] || N_HOSTS=3
logins "$N_HOSTS"
use_bridge
header "hosts by ssh"
for part; do
	case $part in
	sent | first | many | short | large) $part ;;
	*) skip "no part named $part" ;;
	esac
done
