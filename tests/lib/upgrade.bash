# SPDX-License-Identifier: MIT
# Helpers for changes that happen in the middle of `ringfs upgrade`. Load this file after
# cluster.bash, and work in $BATS_TEST_TMPDIR.
# shellcheck shell=bash disable=SC2034 # variables for other helpers

# Start n1 to n3, with a lease that outlasts a paused upgrade. n1 runs a copy of PROGRAM.
cluster_to_upgrade() { # PROGRAM
	MEMBER_ARGS=(--lease 60s)
	hosts 4
	install -D "$1" bin/ringfs
	RINGFS_BIN=$PWD/bin/ringfs member 1
	member 2
	member 3
	all_see 3
	wait_for 20 voters n1 3
}

# Upgrade n1 to this program, and run COMMAND between the two programs.
during_upgrade() { # COMMAND...
	local upgrade status=0
	cat >bin/new <<-EOF
		#!/bin/sh
		[ "\$2" = --check ] || [ "\$2" = --options ] || : >"$PWD/paused"
		while [ -e "$PWD/paused" ]; do sleep 0.05; done
		exec "$RINGFS_BIN" "\$@"
	EOF
	chmod +x bin/new
	mv bin/new bin/ringfs
	spawn "$RINGFS_BIN" upgrade -m "$(mnt n1)"
	upgrade=$!
	wait_for 20 test -e paused
	"$@" || status=$?
	rm paused
	wait "$upgrade"
	return $status
}

# Make n1 offer keys that have failed once.
offer_failed() { # KEY...
	local key
	for key; do
		can_claim n1 "$key"
		mv "$(mnt n1)/owned/$key" "$(mnt n1)/recover/"
	done
	for key; do wait_for 20 shows n1 recover "$key"; done
}

# Print the CREATE and DELETE events of `watch n1 ...`, sorted and on one line.
name_events() {
	awk '$2 ~ /^(CREATE|DELETE)$/ { print $2, $3 }' n1.events | sort | xargs
}

replace_job() { # OLD NEW: in the queue q, through n2
	mv "$(mnt n2)/queues/q/recover/$1" "$(mnt n2)/queues/q/owned/" &&
		echo note >"$(mnt n2)/queues/q/submit/$2"
}

check_queue_events() {
	mkdir "$(mnt n2)/queues/q"
	# Keys that wait at the first lookup would be announced to the watcher.
	wait_for 10 test -d "$(mnt n1)/queues/q/recover"
	echo note | tee "$(mnt n2)"/queues/q/submit/{taken,stays}
	wait_for 10 shows n1 queues/q/recover stays
	wait_for 10 shows n1 queues/q/recover taken
	watch n1 queues/q/recover
	during_upgrade replace_job taken new
	echo note >"$(mnt n2)/queues/q/submit/last"
	wait_for 10 heard n1 'recover CREATE last' 1
	run -0 name_events
	output_is <<<'CREATE last CREATE new DELETE taken'
}

change_values() { # through n2
	rm "$(mnt n2)/model/removed"
	echo new | tee "$(mnt n2)"/model/{changed,added}
	wait_for 10 shows n3 model added
}

check_value_events() {
	local name
	for name in removed changed stays; do
		echo old >"$(mnt n2)/model/$name"
		wait_for 10 shows n1 model "$name"
	done
	watch n1 model
	during_upgrade change_values
	wait_for 10 heard n1 'model DELETE removed' 1
	wait_for 10 heard n1 'model CREATE added' 1
	wait_for 10 grep -q '^model MODIFY changed' n1.events
	echo new >"$(mnt n2)/model/last"
	wait_for 10 heard n1 'model CREATE last' 1
	run -0 name_events
	output_is <<<'CREATE added CREATE last DELETE removed'
}
