# SPDX-License-Identifier: MIT
# The table of second runs of `map`. A row is a place, a way in which the first run
# ends, and a change. The second run must print what a shell loop prints. It runs
# every item, unless the change is to add the options that resume the first run.
# Load this after lib/logins.bash.
# shellcheck shell=bash disable=SC2016,SC2034 # the commands' variables; the table

PLACES=(mount local ssh up)
ENDINGS=(success failure halt pipe INT TERM HUP KILL)
CHANGES=(nothing resume variable path library program input output more fewer)

# The program prints everything that can change. Items after the first wait while the
# file `hold` exists, the third also while `hold.3` does, and fail while `fail` does.
write_program() { # DIRECTORY VERSION
	install -D /dev/stdin "$1/tool" <<-EOF
		#!/bin/sh
		echo "\$2" >>starts
		if [ "\$2" != 1 ]; then
			while [ -e hold ] || [ -e "hold.\$2" ]; do sleep 0.1; done
			[ ! -e fail ] || exit 1
		fi
		echo "$2 \$MODEL \$1 \$(cat library) \$(cat "\$2")" | tee "\$3"
	EOF
}

prepare_place() { # PLACE
	logins 1
	[ "$1" = ssh ] || CALLER=1
	[[ $1 != mount && $1 != up ]] || as_ann ringfs up
	# The environment of this login is the caller's, as with -S :.
	echo 'exec ssh n1 env "PATH=$PATH" "MODEL=$MODEL" sh' >via
	case $1 in
	mount) OPTIONS=() ;;
	ssh) OPTIONS=(-S n1 --ssh 'sh via') ;;
	*) OPTIONS=(-S :) ;;
	esac
}

prepare_files() {
	local item
	MODEL=old TOOLS=old
	write_program old old
	write_program new new
	echo old >library
	for item in 1 2 3 4; do echo "input $item" >$item; done
	seq 3 >items
	install -m 666 /dev/null starts
}

set_command() { # [OPTION...]
	ENVIRONMENT=(env "MODEL=$MODEL" "PATH=/mnt/work/$TOOLS:/mnt/bin:/usr/bin:/bin")
	MAP=("${ENVIRONMENT[@]}" ringfs map -k -j1 --attempts 1 "${OPTIONS[@]}" "$@"
		-- tool word {} {}.out)
}

has_finished_detached() {
	as_ann ringfs queues "${OPTIONS[@]}" --json |
		jq -e '.batches[0] | .state == "detached" and .done == 3'
}

has_no_command() {
	as_ann ringfs status --json | jq -e 'all(.queues[]; .running == 0)'
}

end_by_signal() { # PLACE SIGNAL
	: >hold
	start_as_ann items first "${MAP[@]}"
	wait_for 60 test -s first
	wait_for 60 grep -x 2 starts
	signal_job "$2" $!
	wait $! || true
	if [ "$1" = mount ]; then
		wait_for 60 has_no_command
	elif [[ $2 == HUP || $2 == KILL ]]; then
		rm hold
		wait_for 60 has_finished_detached
	fi
}

end_by_pipe() {
	touch hold hold.3
	as_ann "${MAP[@]}" <items | {
		read -r _
		exec <&-
		rm hold
	}
}

run_first() { # PLACE ENDING
	if [ "$2" = halt ]; then set_command --halt 1; else set_command; fi
	case $2 in
	success) as_ann "${MAP[@]}" <items ;;
	failure | halt)
		: >fail
		run -1 as_ann "${MAP[@]}" <items
		;;
	pipe) end_by_pipe ;;
	*) end_by_signal "$@" ;;
	esac
	rm -f fail hold hold.3
}

first_batch() { # PLACE
	if [ "$1" = mount ]; then
		ann_on 1 sh -c 'ls ~/.local/state/ringfs-up/n1/mnt/queues'
	else
		as_ann ringfs queues "${OPTIONS[@]}" --json | jq -r '.batches[].id'
	fi
}

apply_change() { # CHANGE
	case $1 in
	variable) MODEL=new ;;
	path) TOOLS=new ;;
	library) echo new >library ;;
	program) write_program old edited ;;
	input) echo edited >./1 ;;
	output) rm 1.out ;;
	more) seq 4 >items ;;
	fewer) seq 2 >items ;;
	esac
}

check_second_run() { # PLACE ENDING CHANGE
	prepare_place "$1"
	prepare_files
	run_first "$1" "$2"
	apply_change "$3"
	local n_runs=2
	if [[ $3 == resume && $2 != success ]]; then
		n_runs=1
		set_command "--resume=$(first_batch "$1")" --retry-failed
	else
		set_command
	fi
	as_ann "${MAP[@]}" <items >second
	[ "$(grep -cx 1 starts)" = $n_runs ]
	as_ann "${ENVIRONMENT[@]}" sh -c \
		'while read -r item; do tool word "$item" /dev/null; done' <items >loop
	diff -u loop second
	xargs -I{} cat {}.out <items | diff -u loop -
}
