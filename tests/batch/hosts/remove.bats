# SPDX-License-Identifier: MIT
# `down --remove` of some hosts leaves a working ring on the others, or refuses.
load ../../helper
load ../../hosts
load ../../lib/logins

three_hosts() { # [N_LOGINS]
	logins "${1-3}"
	as_ann ringfs up --outage 1 n1 n2 n3
}

is_only_voter() { # K
	ann_on "$1" grep -x 'voters 1' "/home/ann/.local/state/ringfs-up/n$1/mnt/status/quorum"
}

works_alone() { # K
	wait_for 30 is_only_voter "$1"
	ann_on "$1" ringfs submit k
}

@test "a stopped majority of the voters is removed only together with all other members" {
	three_hosts 4
	as_ann ringfs down n2 n3
	local words
	for words in n3 'n2 n3' '--force n2 n3' 'n2 n3 n4'; do
		# shellcheck disable=SC2086 # several arguments
		run -1 as_ann ringfs down --remove $words
		[[ $output == *"'n3': its node is stopped"*"nothing was removed" ]]
	done
	as_ann ringfs up n1 n2 n3
	as_ann ringfs down n1 n2 n3
	as_ann ringfs down --remove n1 n2 n3
	are_bare 1 2 3 4
}

@test "--force removes a stopped voter, but not one that the others need for a quorum" {
	three_hosts
	as_ann ringfs down n3
	run -1 as_ann ringfs down --remove n3
	[[ $output == *"--force starts it"*"nothing was removed" ]]
	as_ann ringfs down --remove --force n3
	are_bare 3
	ann_on 1 ringfs submit j
	as_ann ringfs down n2
	run -1 as_ann ringfs down --remove --force n2
	[[ $output == *"'ringfs up' starts it"*"nothing was removed" ]]
	as_ann ringfs up n1 n2
	as_ann ringfs down --remove --force n2
	works_alone 1
}

@test "--force removes a crashed voter together with a running one" {
	three_hosts
	power_off 3
	boot 3
	as_ann ringfs down --remove --force n2 n3
	are_bare 2 3
	works_alone 1
}

@test "--force keeps a stopped voter that cannot leave, and says what to do" {
	local dir=/home/ann/.local/state/ringfs-up/n3
	three_hosts
	as_ann ringfs down n1 n2 n3
	run -1 as_ann ringfs down --remove --force n3
	[[ $output == *"no other member answers; start the other hosts"* ]]
	as_ann ringfs up n1 n2
	ann_on 3 chmod 0 $dir/state/key
	run -1 as_ann ringfs down --remove --force n3
	[[ $output == *"cannot start"*"ringfs forget"*"delete $dir;"* ]]
	ann_on 3 chmod 600 $dir/state/key
	as_ann ringfs down --remove --force n3
	are_bare 3
}

@test "a voter stays while another voter is missing, and --force is not advised" {
	three_hosts
	as_ann ringfs down n2 n3
	run -1 as_ann ringfs down --remove --force n3
	[[ $output == *"try again when the other voters answer"* && $output != *--force* ]]
	as_ann ringfs up n1 n2 n3
	as_ann ringfs down --remove --force n3
	are_bare 3
}

@test "a node that leads an election stays, and --force is not advised" {
	three_hosts
	ann_on 3 setsid -f ringfs lead boss -- sh -c 'echo >/tmp/leader; exec sleep 600' \
		>/dev/null 2>&1 3>&-
	wait_for 20 ann_on 3 test -s /tmp/leader
	run -1 as_ann ringfs down --remove --force n3
	[[ $output == *"because it leads 'boss'; end that first"* && $output != *--force* ]]
}

@test "a stopped ring is removed although it remembers a member that was replaced" {
	logins 2
	as_ann ringfs up --outage 1 n1 n2
	as_ann ringfs down n2
	as_ann ringfs down --remove --force n2
	as_ann ringfs up n1 n2
	wait_for 30 ann_on 1 grep -q '"retired"' /home/ann/.local/state/ringfs-up/n1/mnt/status/json
	as_ann ringfs down n1 n2
	run -1 as_ann ringfs down --remove --force n1
	as_ann ringfs down --remove --force n1 n2
	are_bare 1 2
}

@test "a host of another ring does not count as a member" {
	three_hosts 4
	as_ann ringfs up n4
	as_ann ringfs down --remove n2 n3 n4
	are_bare 2 3 4
	works_alone 1
}

@test "a host that was removed before does not count as a member" {
	three_hosts
	as_ann ringfs down --remove n3
	as_ann ringfs down --remove n2 n3
	as_ann ringfs down --remove n2 n3
	are_bare 2 3
	works_alone 1
}

@test "the removal of a whole ring can be repeated for a host that was unreachable" {
	three_hosts
	ann_on 3 mv /home/ann/.ssh/authorized_keys keys
	run -1 as_ann ringfs down --remove n1 n2 n3
	are_bare 1 2
	ann_on 3 mv keys /home/ann/.ssh/authorized_keys
	as_ann ringfs down --remove n1 n2 n3
	are_bare 3
}

@test "a stopped client can be removed, but not its only voter" {
	logins 3
	as_ann ringfs up --outage 1 n1 n2
	as_ann ringfs down n1 n2
	run -1 as_ann ringfs down --remove n1 n3
	as_ann ringfs down --remove n2
	as_ann ringfs up n1
	works_alone 1
}

@test "a node that cannot leave says how to remove the whole ring" {
	logins 2
	as_ann ringfs up --outage 1 n1 n2
	as_ann ringfs down n2
	run -1 as_ann ringfs down --remove --force n1
	[[ $output == *"cannot leave the ring"*"name all its hosts" ]]
	[[ $output != *--force* ]]
	as_ann ringfs down --remove n1 n2
	are_bare 1 2
}
