# SPDX-License-Identifier: MIT
# What the program does for the package's services. Those themselves are tried by
# tests/package.bash and tests/machines.
load ../helper

# Run a verb where no ring is mounted, and systemctl reports this of the service.
with_service() { # ACTIVE_STATE UNIT_FILE_STATE ARG...
	mkdir -p "$BATS_TEST_TMPDIR/bin"
	printf '#!/bin/sh\nprintf "%s"\n' \
		"LoadState=loaded\nActiveState=$1\nUnitFileState=$2\n" \
		>"$BATS_TEST_TMPDIR/bin/systemctl"
	chmod +x "$BATS_TEST_TMPDIR/bin/systemctl"
	# shellcheck disable=SC2016 # the inner shell's
	PATH=$BATS_TEST_TMPDIR/bin:$PATH unshare --mount sh -c \
		'umount -a -l -t fuse.ringfs; mount -t tmpfs none /srv; exec "$@"' - \
		"$RINGFS_BIN" "${@:3}"
}

@test "a subcommand that finds no ring reports the state of the service, if that is in use" {
	need root unshare
	unset RINGFS
	run -69 with_service activating enabled claim k
	[[ $output == *'the service ringfs is starting'* ]]
	run -69 with_service inactive enabled claim -m /srv/ring k
	[[ $output == *'is stopped; start it with: systemctl start ringfs' ]]
	run -69 with_service failed disabled claim k
	[[ $output == *'has failed'*journalctl* ]]
	run -69 with_service inactive disabled claim k
	[[ $output == *'start the service with: systemctl enable --now ringfs '* ]]
	run -69 with_service active enabled claim k
	[[ $output == *'start one with: ringfs up' ]]
}

# Run status with the mount $M also at the service's path, while the service is stopped.
with_holder() { # ACTIVE_STATE DIR
	mkdir -p "$BATS_TEST_TMPDIR/bin"
	cat >"$BATS_TEST_TMPDIR/bin/systemctl" <<-EOF
		#!/bin/sh
		[ "\$3" = ringfs-holder.service ] && state=$1 || state=inactive
		printf '%s\\n' LoadState=loaded ActiveState=\$state UnitFileState=disabled
	EOF
	chmod +x "$BATS_TEST_TMPDIR/bin/systemctl"
	# shellcheck disable=SC2016 # the inner shell's
	PATH=$BATS_TEST_TMPDIR/bin:$PATH unshare --mount sh -ec \
		'mount -t tmpfs none /srv; mkdir /srv/ring; mount -c --bind "$0" /srv/ring; exec "$@"' \
		"$M" "$RINGFS_BIN" status -m "$2"
}

@test "a persistent mount without a daemon points to the service, if the service holds it" {
	local other=$BATS_TEST_TMPDIR/b/mnt
	need fuse root unshare
	one_node --persistent
	start_node b --persistent
	stop_nodes
	for dir in /srv/ring "$M"; do
		run -69 with_holder active "$dir"
		[[ $output == *'start it with: systemctl start ringfs'* ]]
	done
	run -69 with_holder inactive /srv/ring
	[[ $output == *'the daemon is dead'* ]]
	run -69 with_holder active "$other"
	[[ $output == *'the daemon is dead'* ]]
	ringfs umount "$M"
	ringfs umount "$other"
}

@test "in the journal, a worker's fatal error has the priority of an error" {
	local journal=$BATS_TEST_TMPDIR/journal status=0
	need fuse
	one_node
	: >"$journal"
	JOURNAL_STREAM=$(stat -c %d:%i "$journal")
	export JOURNAL_STREAM
	ringfs work -- no-such-command 2>>"$journal" || status=$?
	((status != 0))
	grep '^<3>ringfs: work: .*no-such-command' "$journal"
	run ! ringfs work -- no-such-command
	[[ $output == 'ringfs: work: '* ]]
}

@test "a reload names the changed options that it has not applied" {
	local conf=$BATS_TEST_TMPDIR/conf
	need fuse
	printf '%s\n' 'weight = 50' 'log_level = info' 'tag = a=1' 'expect = 1' >"$conf"
	one_node --config "$conf" --restart-grace 30000
	printf '%s\n' '# a comment' 'expect: 1' 'log-level = "info"' 'tag = a=1' 'weight=50' >"$conf"
	run -0 ringfs upgrade
	[ -z "$output" ]
	printf '%s\n' 'weight = 70' 'log-level = info' 'tag = a=1' 'tag = b=2' >"$conf"
	run -0 ringfs upgrade
	output_is <<<'ringfs: upgrade: changed options are not applied until a restart: weight, tag, expect'
	wait_for 10 grep 'warning: changed options' "$(log_of a)"
}

@test "the service's group has write access, unless the configuration names another group" {
	need fuse root
	RINGFS_MOUNT_GROUP=daemon one_node --allow-other
	[ "$(stat -c '%G %a' "$M/keys")" = 'daemon 770' ]
	stop_node a
	RINGFS_MOUNT_GROUP=daemon one_node --group bin
	[ "$(stat -c %G "$M/keys")" = bin ]
	stop_node a
	RINGFS_MOUNT_GROUP=no-such-group one_node --allow-other
	[ "$(stat -c '%g %a' "$M/keys")" = '65535 770' ]
	stop_node a
	RINGFS_MOUNT_GROUP='' one_node --allow-other
	[ "$(stat -c '%G %a' "$M/keys")" = 'root 755' ]
}

# That is what a shutdown does, by the order of the units.
@test "if worker and daemon get SIGTERM together, a long job is terminated without counting a failure" {
	local worker
	need fuse
	cd "$BATS_TEST_TMPDIR"
	one_node
	ringfs queue q attempts=1
	ringfs submit -Q q long
	spawn "$RINGFS_BIN" work -Q q -- \
		sh -c 'trap ": >told; exit 143" TERM; : >begun; while :; do sleep 0.1; done'
	worker=$!
	wait_for 10 test -e begun
	kill "$worker"
	stop_node a
	wait_for 10 gone "$worker"
	[ -e told ]
	one_node
	wait_for 20 test -e "$M/queues/q/recover/long"
}
