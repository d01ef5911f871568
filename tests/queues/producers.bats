#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A part of a note never reaches a worker, and a note whose close has succeeded is
# whole: at the top level, and in a queue.
# shellcheck disable=SC2016 # inner shells and perl have their own variables

load ../helper

local_setup() {
	need fuse perl
	T=$BATS_TEST_TMPDIR
	one_node
	retry_on EPROTONOSUPPORT,EROFS mkdir "$M/queues/q" # it needs the level, too
	PLACES=("$M" "$M/queues/q")
	mkfifo "$T/never"
}

local_teardown() {
	cd /
}

lists() { # DIR NAME...
	[ "$(ls "$1")" = "$(printf '%s\n' "${@:2}" | sort)" ]
}

@test "a note that is too long, or whose producer is killed, reaches no worker" {
	for dir in "${PLACES[@]}"; do
		cd "$dir"
		run -1 bash -c 'head -c 70000 /dev/zero >submit/long'
		[[ $output == *'too large'* ]]
		run -1 bash -c '{ echo a; head -c 70000 /dev/zero; echo c; } >submit/hole'
		run -137 bash -c 'exec 7>submit/early; kill -9 $$'
		run -137 perl -e 'open F, ">submit/half"; syswrite F, "half"; kill 9, $$'
		run -143 bash -c 'sh -c "echo half; kill \$\$" >submit/child'
		perl -e 'open F, ">submit/whole"; syswrite F, "whole";
			$child = fork or sleep 50; close F or die; kill 9, $child; wait'
		wait_for 10 lists keys whole
		wait_for 10 test -e recover/whole
		for key in hole half child; do wait_for 10 test -e parked/$key; done
	done
}

@test "a submission is withdrawn if its producer is killed, even if another process has the file open" {
	for dir in "${PLACES[@]}"; do
		cd "$dir"
		# The survivor closes last.
		run ! bash -c 'exec 7>submit/parent
			sh -c "printf half; kill -9 \$\$" >&7; echo rest >&7'
		run -0 bash -c '{ sh -c "printf half; kill \$\$"; :; } >submit/closer'
		run -0 bash -c '{ sh -c "printf a; /bin/echo b; kill \$\$"; :; } >submit/earlier'
		run -0 bash -c '{ perl -e "print 1; kill 9, \$\$"; :; } >submit/buffered'
		run -137 bash -c '{ /bin/echo half; kill -9 $$; } >submit/maker'
		run -0 bash -c '{ sh -c "kill \$\$"; echo a; sh -c "kill \$\$"; echo b; } >submit/whole; :'
		wait_for 10 lists keys whole
		wait_for 10 test -e recover/whole
	done
}

@test "if the last command that has the file as its output is killed, the key is parked" {
	for dir in "${PLACES[@]}"; do
		cd "$dir"
		run -137 bash -c '{ echo A; sh -c "kill -9 \$\$"; } >submit/half'
		run -137 bash -c '{ /bin/echo A; sh -c "kill -9 \$\$"; } >submit/child'
		run -137 bash -c '{ echo A; "$RINGFS_BIN" upgrade >/dev/null; sh -c "kill -9 \$\$"; } >submit/upgrade'
		run -0 bash -c 'exec 7>submit/aside; echo A >&7; sh -c "kill \$\$"; exec 7>&-'
		run -0 bash -c '{ echo A; env --default-signal=PIPE yes | head -0; } >submit/pipe 2>&1'
		wait_for 10 lists parked half child upgrade
		wait_for 10 lists recover aside pipe
		run -1 ringfs retry --all
		[[ $output == *"'half': its note may be incomplete"* ]]
	done
}

# Run a script in each place. Where it says eval "$CRASH", it kills the daemon at
# once, and the next one starts. The key is then in the directory wanted.
after_crash() { # WANTED NAME SCRIPT
	local dir pid
	for dir in "${PLACES[@]}"; do
		pid=$(pid_of a)
		CRASH="kill -KILL $pid" DAEMON=$pid NEVER=$T/never \
			bash -c "cd \"\$0\"; K=submit/$2; $3" "$dir" 2>/dev/null 3>&- || true
		wait_for 10 gone "$pid"
		crash_node a 2>/dev/null || true
		start_node a
		wait_for 10 test -e "$dir/recover/$2" -o -e "$dir/parked/$2"
		[ -e "$dir/$1/$2" ] || fail "$2 is not in $dir/$1"
	done
}

@test "if the node dies between two writes, the key is parked" {
	after_crash parked builtin '{ echo DELETE; eval "$CRASH"; echo WHERE; } >$K'
	after_crash parked child '{ /bin/echo DELETE; /bin/true; eval "$CRASH"; } >$K'
	after_crash parked copy 'exec 7>$K; echo DELETE >&7; eval "$CRASH"'
	after_crash parked unwritten 'exec 7>$K; eval "$CRASH"'
	after_crash parked heir '{ echo DELETE; read -r _ <>"$NEVER" & } >$K; eval "$CRASH"; kill $!'
}

@test "a crash parks a submission that is still open, even in a process with over 1,000 descriptors" {
	local n
	for n in 1000 1100; do
		after_crash parked "copy$n" "n=$n"'; ulimit -n 2000
			for ((i = 0; i < n; i++)); do exec {fd}</dev/null; done
			exec {fd}>$K; echo DELETE >&$fd; eval "$CRASH"'
	done
}

# The closes of many busy threads are inspected together.
@test "with many producer threads, a crash parks exactly the submissions that still have an open descriptor" {
	need python3
	local q=$M/queues/q pid
	pid=$(pid_of a)
	python3 - "$q/submit" "$pid" <<-'EOT'
		import os, sys
		from concurrent.futures import ThreadPoolExecutor
		def submit(i):
		    fd = os.open(f"{sys.argv[1]}/{i}", os.O_WRONLY | os.O_CREAT)
		    os.write(fd, b"note")
		    if i % 10 == 0:
		        os.dup(fd)
		    os.close(fd)
		list(ThreadPoolExecutor(48).map(submit, range(400)))
		os.kill(int(sys.argv[2]), 9)
	EOT
	wait_for 10 gone "$pid"
	crash_node a 2>/dev/null || true
	start_node a
	wait_for 10 lists "$q/parked" {0..399..10}
	wait_for 10 grep -qx 360 "$q/status/waiting"
}

# A process that has no part in the note keeps the file open, so the last close
# never comes. Its parent has ended, as that of a daemon has.
@test "if the node dies right after the producer's close, the key is offered" {
	local linger='(read -rt 2 _ <>"$NEVER" 2>&- &)'
	after_crash recover echo "{ echo all; $linger; } >\$K"'; eval "$CRASH"'
	after_crash recover empty "{ $linger; } >\$K"'; eval "$CRASH"'
	after_crash recover late "{ echo all; $linger; } >\$K"'; sleep 0.3; eval "$CRASH"'
	after_crash recover exit "( { echo a; /bin/echo b; $linger; exit; } >\$K )"'; eval "$CRASH"'
	after_crash recover busy 'read -r _ <>"$NEVER" & '"{ echo all; $linger; } >\$K"'
		eval "$CRASH"; kill $!'
	for dir in "${PLACES[@]}"; do [ "$(<"$dir/recover/exit")" = $'a\nb' ]; done
}

@test "a submission stays open across its producer's exec, which does not block the daemon" {
	for dir in "${PLACES[@]}"; do
		cd "$dir"
		perl -e 'open STDOUT, ">submit/k"; syswrite STDOUT, "a\n";
			open COPY, ">&STDOUT"; exec "echo", "b"'
		wait_for 10 test -e recover/k
		[ "$(<recover/k)" = $'a\nb' ]
	done
}

@test "an upgrade keeps the producers of a file" {
	for dir in "${PLACES[@]}"; do
		run -137 bash -c 'exec 7>"$0/submit/k"; echo half >&7
			"$RINGFS_BIN" upgrade 7>&- && kill -9 $$' "$dir"
		wait_for 10 test ! -e "$dir/keys/k"
	done
}

@test "echo into a queue takes three log entries: the note, its completion and the offer" {
	local before after
	read -r before _ <"$M/status/hash"
	echo note >"$M/queues/q/submit/k"
	wait_for 10 test -e "$M/queues/q/recover/k"
	read -r after _ <"$M/status/hash"
	((after - before == 3))
}

@test "an open top-level submission has the attributes and the lock of its key" {
	need getfattr setfattr flock
	exec 7>"$M/submit/k"
	run -1 setfattr -n user.ring.at -v nonsense /dev/fd/7
	setfattr -n user.ring.item -v k /dev/fd/7
	getfattr -d /dev/fd/7 | grep -x 'user.ring.item="k"'
	flock -n 7
	run -1 flock -n "$M/keys/k" true
	exec 8<"$M/submit/k"
	run -1 flock -n 8
	flock -u 7
	flock -n 8
	echo note >&7
	exec 7>&- 8<&-
	wait_for 10 grep -qx note "$M/recover/k"
}

@test "the name of an open submission is free once its key is removed" {
	for dir in "${PLACES[@]}"; do
		exec 7>"$dir/submit/k"
		echo old >&7
		run -1 touch "$dir/submit/k"
		rm "$dir/keys/k"
		echo new >"$dir/submit/k"
		run -1 bash -c 'echo more >&7'
		exec 7>&-
		wait_for 10 grep -qx new "$dir/recover/k"
	done
}
