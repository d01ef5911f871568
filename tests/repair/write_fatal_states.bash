#!/bin/bash
# SPDX-License-Identifier: MIT
# Make ringfs 1.7.0 commit the two log entries that crash it, and write the states that
# fatal_entry.bats opens. This is how those in tests/golden/ were made.
#
#   tests/repair/write_fatal_states.bash "$(tests/compat/release.bash 1.7.0)" FOLDER
set -euo pipefail
ulimit -c 0
PATH=$(dirname "$(realpath "${1:?name the program}")"):$PATH
out=$(realpath "${2:?name a folder}")
dir=$(mktemp -d)
export RINGFS=$dir/a

clean_up() {
	jobs -p | xargs -r kill -KILL 2>/dev/null || :
	umount -l "$dir"/{a,b} 2>/dev/null || :
	rm -rf --one-file-system "$dir"
}

await() { # COMMAND...
	for _ in {1..600}; do
		! "$@" || return 0
		sleep 0.1
	done
	return 1
}

options=(-f --bind 127.0.0.1:0 --insecure --restart-grace 5m)

start_a() {
	ringfs mount "${options[@]}" --state state --name a a &
	daemon=$!
	await grep -qsx ready a/status/state
}

# Save the state of the crashed daemon, and check that it crashes again.
save_state() { # NAME STATUS
	local first=0 second=0
	await test ! -e /proc/$daemon
	wait $daemon || first=$?
	tar -czf "$out/1.7.0-$1.tgz" state
	timeout 20 ringfs mount "${options[@]}" --state state --name a a || second=$?
	((first == $2 && second == $2))
	rm -r state
}

group_moved() {
	start_a
	await test -d a/queues
	ringfs submit -Q q --group g one
	mv a/queues/q/{recover/one,owned/}
	ringfs queue q limit=1 group_by_user=1
	ringfs submit -Q q --note 'two;' two
	ringfs submit -Q q --note 'again;' --again --group g one
	ringfs work -Q q true &
	sleep 2
	ringfs queue q group_limit=1 limit=none || :
	kill $!
	save_state group-moved 139
}

# Keys that are taken with a shared lock are reserved when the daemon restarts.
take_long_keys() {
	exec 8<a/recover/long1 9<a/recover/long2
	flock -s 8 && flock -x 8 && flock -s 9 && flock -x 9
}

fail_on_a() { # KEY...
	local key
	for key; do
		ringfs submit "$key"
		await test -e "a/recover/$key"
		flock "a/recover/$key" false || :
		await test ! -e "a/owned/$key"
	done
}

# Three keys fail on a, and succeed on a client, which then leaves.
bar_a() {
	fail_on_a k{1..3}
	ringfs mount "${options[@]}" --state client --name b --client b \
		--join "$(awk '/^address/ { print $2 }' a/peers/self)" &
	await grep -qsx ready b/status/state
	ringfs work -m b true &
	ringfs wait k{1..3}
	kill $!
	wait $!
	ringfs leave -m b
	grep -q '"barred"' a/status/json
}

retake_barred() {
	start_a
	await test -d a/queues
	ringfs submit --note 'long;' long1 long2
	take_long_keys
	kill -KILL $daemon
	wait $daemon || :
	exec 8<&- 9<&-
	start_a
	bar_a
	fail_on_a probe1 probe2 # Each doubles the time until the next probe.
	take_long_keys || :
	save_state retake-barred 134
}

trap clean_up EXIT
cd "$dir"
mkdir a b
group_moved
retake_barred
