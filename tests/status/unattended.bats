#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The policy `unattended` and the condition keys_unattended.
# shellcheck disable=SC2016 # evaluated later
load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse jq
	cd "$BATS_TEST_TMPDIR" || return
}

details() { # [MOUNT]: prints the details of the condition, one key on a line, without the times
	jq -r '.conditions[] | select(.name == "keys_unattended").details' "${1-$M}/status/json" |
		sed 's/ has been idle for [^;]*//g; s/; /\n/g' | sort
}

reports() { # LINE...
	[ "$(details)" = "$(printf '%s\n' "$@")" ]
}

@test "an idle key is named with the remedies, and stays until it is given back" {
	one_node
	[ "$(getfattr --absolute-names --only-values -n user.ring.unattended "$M")" = 1h ]
	mkdir "$M"/queues/{q,default}
	touch "$M/queues/default/keys/young" "$M/keys/crashed" "$M/queues/q/keys/job"
	ringfs queue / unattended=1s
	ringfs queue q unattended=1s
	wait_for 20 reports "'crashed' at the top level" "'job' in q"
	run -1 ringfs status --check
	[[ $output == *keys_unattended*crashed* ]]
	grep "keys_unattended.*mv owned/KEY recover/.*unattended=none" "$M/status/health"
	mv "$M/owned/crashed" "$M/recover/"
	reports "'job' in q"
	ringfs queue q unattended=none
	ringfs status --check
	[ -e "$M/queues/q/owned/job" ]
}

@test "a key that has a worker or a lock is not named, until the lock ends" {
	one_node
	ringfs queue / unattended=1s
	ringfs queue q unattended=1s
	ringfs submit -Q q by-work
	spawn ringfs work -Q q -- sh -c 'exec sleep 1000'
	worker=$!
	wait_for 20 test -e "$M/queues/q/owned/by-work"
	ringfs submit by-take
	exec {take}<>"$M/take"
	read -r <&$take
	touch "$M/keys/by-lock"
	exec {lock}<"$M/owned/by-lock"
	flock $lock
	touch "$M/keys/crashed"
	wait_for 20 reports "'crashed' at the top level"
	exec {lock}<&-
	wait_for 20 reports "'by-lock' at the top level" "'crashed' at the top level"
	exec {take}<&-
	kill "$worker"
	wait "$worker" || true
}

@test "a write, a touch or a lock starts the idle time again" {
	one_node
	ringfs queue / unattended=5s
	touch "$M"/keys/{idle,locked,touched,written}
	wait_for 30 eval '(($(details | wc -l) == 4))'
	flock "$M/owned/locked" true
	touch "$M/owned/touched"
	echo step >"$M/owned/written"
	wait_for 20 reports "'idle' at the top level"
	wait_for 30 eval '(($(details | wc -l) == 4))'
}

@test "only the holder has the condition, and it finds one key among many" {
	cluster 2
	M=$(mnt n2)
	insist ringfs queue -m "$M" / unattended=none
	insist ringfs queue -m "$M" q unattended=1s
	seq 5000 | ringfs claim -m "$M" -
	can_claim n2 ../queues/q/keys/last
	wait_for 30 reports "'last' in q"
	[ -z "$(details "$(mnt n1)")" ]
	insist ringfs queue -m "$M" / unattended=1s
	wait_for 30 eval 'details | grep -x "there may be more"'
}

@test "a shared mount does not name the keys of a private queue" {
	one_node --allow-other
	ringfs queue q private=1 unattended=1s
	touch "$M/queues/q/keys/secret"
	wait_for 20 reports 'a key in q'
}
