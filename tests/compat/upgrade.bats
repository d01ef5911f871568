#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# `ringfs upgrade` from the previous release.

load ../helper
load ../hosts
load ../cluster
load ../lib/upgrade
load compat
load use

# bats test_tags=compat-short
@test "a rolling upgrade works, and a restart reverts it until the feature level rises" {
	start_tagged_cluster
	begin_use

	upgrade_to n1 "$NEW"
	still_used upgraded
	upgrade_to n1 "$NEW"
	still_used again
	upgrade_to n2 "$NEW"
	! level_rises || wait_for 10 waits_for n2 n3

	# Until the level has risen, a node can go back by a restart.
	restart_with 2 "$OLD" 7>&- 8<&-
	upgrade_to n3 "$NEW"
	! level_rises || wait_for 10 waits_for n3 n2
	still_used back
	upgrade_to n2 "$NEW"
	for id in n1 n2 n3; do wait_for 20 has_level $id "$NEW_LEVEL"; done
	still_used risen

	upgrade_to n1 "$NEW"
	still_used last
	wait_for 10 agree n1 n2 n3
	end_use

	# The herald is still that of the release.
	mkdir "$(mnt n2)/queues/q"
	wait_for 10 test -d "$M/queues/q"
	watch n1 queues/q/keys
	touch "$(mnt n2)/queues/q/submit/job"
	wait_for 10 grep -q "CREATE.*job" n1.events
	kill "$WATCHER"
}

# bats test_tags=compat-short
@test "open values survive an upgrade, and commits work beside the release" {
	cluster_of "$OLD" "$OLD" "$OLD"
	M=$(mnt n1)
	echo start >"$M/model/log"
	# Only this process writes, because the release sets a value at every close.
	mkfifo go
	# shellcheck disable=SC2016 # perl's
	spawn perl -e 'chdir $ARGV[0] or die;
		open LOG, "+<", "log" or die; open TMP, ">", ".tmp" or die;
		sysseek LOG, 0, 2 or die;
		syswrite $_, "half " for *LOG, *TMP;
		open GO, "<", $ARGV[1] or die; <GO>;
		syswrite $_, "whole\n" or die for *LOG, *TMP;
		close $_ or die for *LOG, *TMP;
		rename ".tmp", "moved" or die' "$M/model" "$PWD/go"
	local writer=$!
	exec 7>go
	upgrade_to n1 "$NEW" 7>&-
	exec 7>&-
	wait "$writer"
	echo secret >"$M/model/.env"
	can_claim n1 key
	wait_for 10 grep -qx 'half whole' "$(mnt n2)/model/moved"
	[ "$(<"$(mnt n2)/model/log")" = $'start\nhalf whole' ]

	upgrade_to n2 "$NEW"
	upgrade_to n3 "$NEW"
	for id in n1 n2; do wait_for 20 has_level $id "$NEW_LEVEL"; done
	wait_for 60 grep -qx secret "$(mnt n2)/model/.env"
	flock "$M/leaders/lock" rm "$M/model/log"
	flock "$(mnt n2)/leaders/lock" test ! -e "$(mnt n2)/model/log"
}

# bats test_tags=compat-short
@test "open submissions survive an upgrade, and a failed one is parked beside the release" {
	cluster_of "$OLD" "$OLD" "$OLD"
	M=$(mnt n1)
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT mkdir -p "$M/queues/q"
	cp /dev/null "$M/submit/closed"
	exec 7>"$M/submit/open" 8>"$M/queues/q/submit/open"
	seq 200 >note
	cat note >&7
	cat note >&8
	upgrade_to n1 "$NEW" 7>&- 8>&-
	echo end | tee -a note >&7
	echo end >&8
	exec 7>&- 8>&-
	for place in . queues/q; do
		wait_for 10 cmp note "$(mnt n2)/$place/keys/open"
		# shellcheck disable=SC2016 # the inner shell's
		run -137 bash -c 'exec >"$0"; echo half; kill -9 $$' "$M/$place/submit/killed"
		wait_for 10 test -e "$(mnt n2)/$place/parked/killed"
		echo whole >"$M/$place/submit/killed"
		wait_for 10 grep -qx whole "$(mnt n2)/$place/keys/killed"
	done
	wait_for 20 agree n1 n2 n3
}

# bats test_tags=compat-short
@test "a half-written top-level submission is completed after an upgrade, or parked" {
	need perl
	cluster_of "$OLD" "$OLD" "$OLD"
	M=$(mnt n1)
	local key
	local -A producer
	for key in whole killed; do
		mkfifo "$key.go"
		# shellcheck disable=SC2016 # perl's variables
		spawn perl -e 'open F, ">", $ARGV[0] or die; syswrite F, "half" or die;
			open G, $ARGV[1]; <G>; (stat F)[7] == 4 or die; -e $ARGV[0] or die;
			syswrite F, " and rest" or die; close F or die' "$M/submit/$key" "$key.go"
		producer[$key]=$!
		wait_for 10 grep -qx half "$M/keys/$key"
	done
	upgrade_to n1 "$NEW"
	upgrade_to n1 "$NEW"
	run -1 touch "$M/submit/whole"
	[ -z "$(ls "$(mnt n1)/recover" && ls "$(mnt n2)/recover" && ls "$(mnt n3)/recover")" ]
	kill -KILL "${producer[killed]}"
	wait_for 10 grep -qx half "$M/parked/killed"
	echo >whole.go
	wait "${producer[whole]}"
	# shellcheck disable=SC2016 # the inner shell's
	run -0 ringfs work -m "$M" --once -- sh -c 'cat "$RINGFS_NOTE"'
	[[ $output == *'half and rest'* ]]
}

# bats test_tags=compat-short
@test "an upgrade is refused if the new binary does not support the cluster's feature level or an option in use" {
	local head='rrfs pas\10\0\0\0'
	# shellcheck disable=SC2059 # escapes
	printf "$head"'\10\1\143' >message
	run -78 "$NEW" takeover --check 3<message
	[[ $output == *"the cluster has feature level 99"* ]]
	# shellcheck disable=SC2059 # escapes
	printf "$head"'\10\1\13' >message
	run -78 "$NEW" takeover --check 3<message
	[[ $output == *"the cluster has feature level 11"*"restart every node"* ]]
	# shellcheck disable=SC2059 # escapes
	printf "$head"'\10\1\14' >message
	run -78 "$NEW" takeover --check 3<message
	[[ $output == *"upgrade every node to 2.1.0 first"* ]]
	# shellcheck disable=SC2059 # escapes
	printf "$head"'\10\1\15\143\2ab\1\15\5\0\0\0later\0\0\0\0' >message
	run -78 "$NEW" takeover --check 3<message
	[[ $output == *"has no option --later"* ]]
}

@test "the path of an attempt stays valid across an upgrade" {
	need getfattr
	alone "$OLD"
	touch "$M/keys/k"
	local path
	path=$M/$(xattr n1 k path)
	echo saved >"$path"
	upgrade_to n1 "$NEW"
	[ "$(<"$path")" = saved ]
	mv "$path" "$M/submit/"
	[ "$(xattr n1 k attempts)" = 0 ]
}

# Every node has edited this file. If the package's copy differs, dpkg stops at a question.
# bats test_tags=compat-short
@test "the package's configuration file is unchanged since the old release" {
	cmp "$ROOT/fs/packaging/units/ringfs.conf" "$(find "${OLD%/build/ringfs}/fs" -name ringfs.conf)"
}

@test "a watcher of model/ misses no event in an upgrade from the previous release" {
	cluster_to_upgrade "$OLD"
	check_value_events
}
