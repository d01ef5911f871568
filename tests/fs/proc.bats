#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# The daemon inspects its callers in /proc, but its loop never waits for them.
# shellcheck disable=SC2016 # inner shells and perl have their own variables

load ../helper

# The files that wait for a lock of their process: see fs/callers/proc.h.
BLOCKING='kcmp\(|"/proc/[0-9]+/(stat|syscall|exe|cmdline|environ|fd|fdinfo/[0-9]+)"'

local_setup() {
	need fuse root strace perl
	cd "$BATS_TEST_TMPDIR" || return
	one_node
	Q=$M/queues/q
	retry_on EPROTONOSUPPORT,EROFS mkdir "$Q"
	ringfs submit -m "$M" -Q q --note old K
	mv "$Q/recover/K" "$Q/parked/"
	echo new >K
	mkfifo go
}

local_teardown() {
	cd /
}

trace_daemon() { # OPTION...
	spawn strace -o calls "$@" -p "$(pid_of a)" 2>attached
	TRACER=$!
	wait_for 10 grep -q attached attached
}

stop_tracing() {
	kill "$TRACER"
	wait "$TRACER" || true
}

@test "only helper threads read the /proc files that can block" {
	trace_daemon -f -e trace=%file,kcmp
	echo note >"$Q/submit/shell"
	perl -e 'open F, ">$ARGV[0]"; close F; select undef, undef, undef, 0.1;
		open F, $ARGV[0]' "$Q/submit/reopened"
	run -137 perl -e 'open F, ">$ARGV[0]"; syswrite F, "half"; kill 9, $$' "$Q/submit/half"
	tar -c K | tar -x -C "$Q/parked"
	stop_tracing
	[ "$(<"$Q/parked/K")" = new ]
	run -1 grep -E "^$(pid_of a) .*($BLOCKING)" calls
	for file in stat syscall exe cmdline environ fd; do
		grep -E "$BLOCKING" calls | grep -q "/$file\""
	done
}

@test "for a caller that closes files in execve, the daemon reads /proc/PID/statm but not stat" {
	spawn perl -e 'my $q = shift;
		rename "$q/parked/K", "$q/submit/K"; unlink "$q/parked/K";
		open E, ">$q/parked/K" or die; syswrite E, "edited";
		open S, ">$q/submit/S" or die; syswrite S, "submitted";
		open W, ">written"; open G, "<go"; exec "true"' "$Q"
	pid=$!
	wait_for 10 test -e written
	trace_daemon -f -e trace=%file,kcmp
	: >go
	exits_with 0 "$pid"
	stop_tracing
	grep -q "/proc/$pid/statm" calls
	run -1 grep "/proc/$pid/stat\"" calls
	[ "$(<"$Q/parked/K")" = edited ]
	wait_for 10 grep -qx submitted "$Q/recover/S"
}

@test "callers for which /proc hangs fail, lose no job, and delay nobody else" {
	spawn sh -c ': <go; exec install K "$0"' "$Q/parked/K"
	installer=$!
	spawn perl -e 'open F, ">$ARGV[0]"; syswrite F, "half"; open G, "<go"; kill 9, $$' \
		"$Q/submit/half"
	producer=$!
	wait_for 10 test -e "$Q/keys/half"
	trace_daemon -f -e trace=openat -e inject=openat:delay_enter=600s \
		-P "/proc/$installer/stat" -P "/proc/$producer/stat"
	exec 7<>go
	wait_for 10 eval '(($(grep -c "/stat\"" calls) == 2))'
	exec 7<&-
	echo whole >"$Q/submit/other"
	wait_for 10 test -e "$Q/recover/other"
	wait_for 20 test -e "$Q/parked/half"
	wait_for 20 gone "$installer"
	exits_with 1 "$installer"
	[ "$(<"$Q/parked/K")" = old ]
	stop_tracing
	install K "$Q/parked/K"
	[ "$(<"$Q/parked/K")" = new ]
}
