#!/bin/bash
# SPDX-License-Identifier: MIT
# Let a release write the state, the backup and the list of contents that
# tests/repair/golden.bats opens. Run it as root, after adding to fill() whatever the
# release stores that earlier ones did not.
#
#   tests/compat/write_state.bash RELEASE
# shellcheck disable=SC2016 # the commands' own variables
set -euo pipefail
export LC_ALL=C
top=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/repair/golden.bash
. "$top/tests/repair/golden.bash"

release=${1:?name a release}
[ ! -e "$top/tests/golden/$release-state.tgz" ] ||
	{ echo "write_state.bash: tests/golden already has $release" >&2 && exit 1; }
program=$("$top/tests/compat/release.bash" "$release")
dir=$(mktemp -d)
M=$dir/mnt
export PATH=${program%/*}:$PATH RINGFS=$M

with_descendants() { # PID
	local child
	echo "$1"
	for child in $(pgrep -P "$1"); do with_descendants "$child"; done
}

# The child processes of a killed `work` would wait for the daemon to restart.
clean_up() {
	local pid pids
	pids=$(jobs -p)
	for pid in $pids; do with_descendants "$pid"; done | xargs -r kill -KILL 2>/dev/null || :
	umount -l "$M" "$dir/state" 2>/dev/null || :
	rm -rf --one-file-system "$dir"
}

wait_until() { # COMMAND...
	local deadline=$((SECONDS + 60))
	until "$@"; do
		((SECONDS < deadline)) || { echo "write_state.bash: timeout: $*" >&2 && exit 1; }
		sleep 0.1
	done
}

fill_queue() { # NAME
	ringfs queue "$1" attempts=2 backoff=1ms..1ms keep=3650d limit=9 patience=1h \
		group_limit=1 group_rate=1000/s
	ringfs submit -Q "$1" --priority 3 --note text good bad
	ringfs work -Q "$1" --slots GPU=0 -- sh -c \
		'[ "$0" = good ] || { echo broken >&2; exit 3; }; echo "output of $0"' &
	wait_until test -e "$M/queues/$1/parked/bad" -a -e "$M/queues/$1/done/good"
	kill $!
	wait $!
	ringfs submit -Q "$1" a/path cancelled
	ringfs cancel -Q "$1" cancelled
	ringfs submit -Q "$1" --after bad blocked
	ringfs submit -Q "$1" --at @4070908800 later
	ringfs submit -Q "$1" --group g --note old first second
	ringfs submit -Q "$1" --again --note new first
}

fill_batch() { # NAME
	local q
	echo "$1" >"$1.in"
	# Only a batch that has failed stays.
	ringfs map --attempts 1 cp {} "$1.out" ::: "$1.in" missing || (($? == 1))
	for q in "$M"/queues/cp-*; do ringfs queue "${q##*/}" keep=3650d; done
}

# Beside another job, only the keys themselves record that they are items of a batch.
fill_interrupted_batch() { # QUEUE
	ringfs queue "$1" keep=3650d
	ringfs submit -Q "$1" other
	ringfs cancel -Q "$1" other
	ringfs map -Q "$1" <<<item &
	wait_until test -e "$M/queues/$1/keys/item"
	kill $!
	wait $! || :
}

# The errors of the dependents must not name the private key.
fill_private() { # NAME
	ringfs queue "$1-private" private=1 again=1 group_by_user=1
	ringfs submit -Q "$1-private" --note mine k secret
	ringfs queue "$1-protected" protect=1
	ringfs submit -Q "$1-protected" k
	ringfs submit -Q "$1-protected" --after "$1-private/secret" dependent
	ringfs queue "$1-foreign" private=1
	ringfs submit -Q "$1-foreign" --after "$1-private/secret" dependent
	ringfs cancel -Q "$1-private" secret
}

fill_running() { # QUEUE
	ringfs submit -Q "$1" --note text supervised unsupervised
	mv "$M/queues/$1/recover/unsupervised" "$M/queues/$1/owned/"
	ringfs work -Q "$1" -- sh -c \
		'touch "$RINGFS_QUEUE"; while [ -e state ]; do sleep 1; done' &
	wait_until test -e "$1"
}

fill_cron() { # QUEUE
	ringfs queue "$1" keep=3650d
	ringfs once -Q "$1" --every 1d --patience 3d report -- true
}

# Without `keep`, the success is permanent.
fill_once() { # QUEUE
	ringfs once -Q "$1" migration -- true
}

# A queue that `map` has created expires, and it is reserved for the command.
fill_named_batches() { # NAME
	ringfs map -Q "$1-expiring" echo ::: item
	ringfs queue "$1-attempts" attempts=5
}

fill_taken() { # QUEUE
	ringfs submit -Q "$1" --note text k
	ringfs queue "$1" keep=3650d
	(cd "$M/queues/$1" &&
		{ IFS= read -r job && echo result >"$job" && mv "$job" done/; } <>take)
}

fill_policies() { # QUEUE
	ringfs queue / attempts=25 backoff=1s..10m heartbeat=3650d max_age=3650d
	# It is stored that `keep` was set, although this is its default.
	ringfs queue / unattended=none keep=7d
	ringfs queue "$1" heartbeat=1h max_age=1s unattended=2h paused=1
	ringfs submit -Q "$1" k
	ringfs queue "$1" paused=0
}

# A second submission meets the open one, whose producer is then killed.
park_incomplete() { # QUEUE KEY
	bash -c 'exec 7>"$RINGFS/queues/$0/submit/$1" && echo half >&7 &&
		ringfs submit -Q "$0" --ignore-existing "$1" 7>&- && kill -KILL $$' "$@" || :
	wait_until test -e "$M/queues/$1/parked/$2"
}

fill_incomplete() { # QUEUE
	local key
	ringfs queue "$1" keep=3650d
	for key in parked replaced cancelled; do park_incomplete "$1" $key; done
	echo whole >"$M/queues/$1/submit/replaced"
	ringfs cancel -Q "$1" cancelled
}

# No second submission has met this key.
fill_withdrawn() { # QUEUE
	ringfs queue "$1" keep=3650d
	bash -c 'exec >"$RINGFS/queues/$0/submit/k" && echo half && kill -KILL $$' "$1" || :
	wait_until test -e "$M/queues/$1/parked/k"
}

# The entry of an append has only the end of the note.
fill_appended() { # QUEUE
	ringfs queue "$1" keep=3650d
	seq 1000 | paste -s >"$M/queues/$1/keys/k"
	echo end >>"$M/queues/$1/owned/k"
	mv "$M/queues/$1/owned/k" "$M/queues/$1/parked/"
}

# Only the node's record of ended keys has these afterwards.
fill_ended() { # NAME
	ringfs claim "$1-finished"
	ringfs finish "$1-finished"
	ringfs submit "$1-discarded"
	ringfs finish --force "$1-discarded"
}

# One job was closed by hand, and one is submitted again after its success.
fill_closed() { # QUEUE
	ringfs queue "$1" keep=3650d
	ringfs submit -Q "$1" again
	ringfs work -Q "$1" --once -- true
	ringfs submit -Q "$1" --again again
	ringfs submit -Q "$1" closed
	ringfs cancel -Q "$1" closed
	ringfs finish -Q "$1" --keep closed
}

# A submitted key and a claim wait for their second attempt.
fill_origins() { # NAME
	local key
	ringfs submit "$1-submitted"
	mv "$M/recover/$1-submitted" "$M/owned/"
	touch "$M/keys/$1-claimed"
	for key in "$1"-{submitted,claimed}; do mv "$M/owned/$key" "$M/recover/"; done
}

fill_elections() { # NAME
	ringfs lead --ttl 20s "$1" -- true
	for _ in 1 2 3; do ringfs lead "$1-failing" -- sh -c 'exit 3' || (($? == 3)); done
}

fill_timed_out() { # QUEUE
	ringfs queue "$1" attempts=2 backoff=1ms..1ms timeout=100ms
	ringfs submit -Q "$1" k
	ringfs work -Q "$1" -- sh -c 'exec sleep 60' &
	wait_until test -e "$M/queues/$1/parked/k"
	kill $!
	wait $!
}

# The record of the node has the times of its last top-level job.
fill_top() { # NAME
	ringfs submit finished
	mv "$M/recover/finished" "$M/owned/"
	rm "$M/owned/finished"
	ringfs submit --note top "$1"
	ringfs submit --note first "$1-offered"
	echo checkpoint >"$M/recover/$1-offered"
}

fill_values() { # NAME
	echo old | tee "$M/model/$1" "$M"/{model,events}/"$1-removed" >/dev/null
	rm "$M"/{model,events}/"$1-removed"
	echo 300 >"$M/model/$1"
	echo hidden >"$M/model/.$1"
	echo build-7 >>"$M/events/$1"
}

# The elections of fill_elections() are services. These two differ only in that a ttl was set.
fill_lease() { # NAME SECONDS
	ringfs queue / "lease=$2s"
	touch "$M/leaders/$1"-{follows,fixed}
	setfattr -n user.ring.ttl -v 10 "$M/leaders/$1-fixed"
}

fill() { # NAME
	fill_policies "$1-overdue"
	fill_queue "$1"
	fill_batch "$1"
	fill_interrupted_batch "$1-interrupted"
	fill_private "$1"
	fill_cron "$1-cron"
	fill_once "$1-once"
	fill_named_batches "$1"
	fill_taken "$1-taken"
	fill_incomplete "$1-incomplete"
	fill_withdrawn "$1-withdrawn"
	fill_appended "$1-appended"
	fill_ended "$1"
	fill_closed "$1-closed"
	fill_origins "$1"
	fill_timed_out "$1-timed-out"
	fill_running "$1-running"
	fill_top "$1"
	fill_values "$1"
	fill_elections "$1"
}

has_snapshot() {
	grep -qs stored-running state/store/keys.db*
}

with_free_space() { # MIB COMMAND...
	local used_mib
	used_mib=$(du -sm state | cut -f 1)
	mount -o "remount,size=$((used_mib + $1))m" state
	"${@:2}"
	mount -o remount,size=1g state
	sleep 5 # until the daemon has seen the free space
}

# The daemon takes a snapshot early if its disk is almost full.
take_snapshot() {
	with_free_space 17 wait_until has_snapshot
}

waits_for_space() { # QUEUE KEY
	grep -qx 'cause no-space' < <(ringfs show -Q "$1" "$2")
}

refuse_checkpoint() { # QUEUE KEY
	wait_until grep -qx 0 "$M/status/writable"
	ringfs work -Q "$1" -- sh -c 'echo step >"$RINGFS_NOTE"' &
	wait_until waits_for_space "$@"
	kill $!
	wait $!
}

# This cannot be a part of fill(), because a full disk causes a snapshot.
fill_refused() {
	ringfs submit -Q refused --note text k
	with_free_space 12 refuse_checkpoint refused k
}

# The gossip records count the removals of a secret key.
fill_secret_keys() {
	ringfs keygen kept.key
	ringfs keygen removed.key
	ringfs keys add kept.key
	ringfs keys remove "$(ringfs keys add removed.key)"
}

start_daemon() {
	ringfs mount -f --state state --name a --bind 127.0.0.1:0 --insecure \
		--restart-grace 5m --elastic --zone rack-1 "$M" &
	daemon=$!
	wait_until grep -qsx ready "$M/status/state"
}

kill_daemon() {
	kill -KILL $daemon
	wait $daemon || :
}

trap clean_up EXIT
cd "$dir"
mkdir mnt state
mount -t tmpfs -o size=1g,mode=700 tmpfs state
start_daemon
wait_until test -d "$M/queues"
kill_daemon # The record of the node counts its crashes.
start_daemon
fill_secret_keys
fill_refused
fill stored
fill_lease stored 12
take_snapshot
fill logged
fill_lease logged 15
contents "$release" >"$release.contents"
ringfs backup "$release.backup"
sync "$M"/{model,events}/logged "$M/model/.logged"
wait_until grep -q logged-discarded state/ended
kill_daemon # A clean stop would move the rest of the log into the store.
tar -czf "$release-state.tgz" state
install -m 644 "$release"{.contents,.backup,-state.tgz} "$top/tests/golden/"
