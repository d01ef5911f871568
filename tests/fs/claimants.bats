#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A claim without a lock is offered again only if its process is killed before it has closed
# the file (fs/keys/claimant.h).
# shellcheck disable=SC2016 # the inner shells'

load ../helper
load ../lib/persistent

# No test may lose a key because its daemon was slow.
LONG_LEASE=(--lease 20s)

local_setup() {
	need fuse python3
	cd "$BATS_TEST_TMPDIR" || return
	PARENTS=()
	ulimit -c 0
}

local_teardown() {
	((${#PARENTS[@]} == 0)) || kill "${PARENTS[@]}"
	cd /
}

PRELUDE='import fcntl, os, signal, subprocess, sys, threading, time
path = sys.argv[1]
def claim(suffix=""): return os.open(path + suffix, os.O_WRONLY | os.O_CREAT)
def die(signo=9): os.kill(os.getpid(), signo)
def in_thread(f): threading.Thread(target=f, daemon=True).start()
def reach(point):
    open(point, "w").close()
    while os.path.exists(point): time.sleep(0.02)
'

# Run Python code in the background, with a parent that never reaps it. All kernels can
# tell what has ended such a process. $CLAIMANT is its pid.
claimant() { # KEY CODE
	spawn sh -c 'python3 -c "$1" "$2" & echo $! >"$0.process"; exec sleep 600' \
		"$1" "$PRELUDE$2" "$M/keys/$1"
	PARENTS+=($!)
	wait_for 10 test -s "$1.process"
	CLAIMANT=$(<"$1.process")
}

run_claimant() { # KEY CODE
	claimant "$@"
	wait_for 20 gone "$CLAIMANT"
}

at() { # POINT: wait until a claimant has called reach(); it goes on after `rm POINT`
	wait_for 20 test -e "$1"
}

is_offered() { # KEY
	[ "$(getfattr --absolute-names --only-values -n user.ring.state "$M/keys/$1")" = offered ]
}

owned_are() { # KEY...
	[ "$(ls "$M/owned")" = "$(printf '%s\n' "$@")" ]
}

# Check that these keys, and no others, stay after all earlier closes have had their effect.
stay() { # KEY...
	run_claimant "probe$SRANDOM" 'claim(); die()'
	wait_for 10 owned_are "$@"
}

# bats test_tags=kernels
@test "the claim of a process that is killed with the file open is offered after a failed attempt" {
	one_node "${LONG_LEASE[@]}"
	mkdir "$M/queues/q"
	run_claimant killed 'claim(); die()'
	run_claimant terminated 'claim(); die(15)'
	run_claimant shared 'fcntl.flock(claim(), fcntl.LOCK_SH); die()'
	run_claimant thread 't = threading.Thread(target=claim); t.start(); t.join(); die()'
	run_claimant crashed 'claim(); in_thread(os.abort); time.sleep(50)'
	for k in killed terminated shared thread crashed; do
		wait_for 10 test -e "$M/recover/$k"
		[ "$(getfattr --absolute-names --only-values -n user.ring.attempts "$M/keys/$k")" = 1 ]
	done
	M=$M/queues/q
	run_claimant queued 'claim(); die()'
	wait_for 10 is_offered queued
}

# bats test_tags=kernels
@test "a claim stays if its process exits, runs another program, or is killed after the close" {
	one_node "${LONG_LEASE[@]}"
	run_claimant exited 'claim(); os._exit(0)'
	run_claimant failed 'claim(); os._exit(137)'
	run_claimant replaced 'claim(); os.execv("/bin/false", ["false"])'
	run_claimant closed 'os.close(claim()); os.listdir(os.path.dirname(path)); die()'
	run_claimant parent 'subprocess.run(["sh", "-c", "kill -9 $$"], pass_fds=[claim()])'
	bash -c 'exec 7>"$0"; exit 1' "$M/keys/reaped" || true
	stay closed exited failed parent reaped replaced
}

@test "a claim stays if its killed process has left the job to one that has locked owned/K" {
	one_node "${LONG_LEASE[@]}"
	claimant k 'claim(); reach("claimed"); die()'
	at claimed
	exec 7<"$M/owned/k"
	flock 7
	rm claimed
	wait_for 10 gone "$CLAIMANT"
	stay k
	exec 7<&-
}

# The claimant of k is killed and reaped. Its child has the file until `rm child`.
leave_to_child() {
	run -137 python3 -c "$PRELUDE"'
claim()
if os.fork() != 0: die()
os.closerange(1, 3)
reach("child")' "$M/keys/k" 3>&-
	at child
	stay k
}

# bats test_tags=kernels
@test "the key of a killed process is offered when its child closes the file, also after an upgrade" {
	printf '%s\n' 6.15 "$(uname -r)" | sort -CV || skip "Linux forgets the status of a reaped process"
	one_node "${LONG_LEASE[@]}"
	leave_to_child
	ringfs upgrade
	[ -e "$M/owned/k" ]
	rm child
	wait_for 10 is_offered k
}

@test "on a kernel that forgets the status of a reaped process, its claim stays" {
	need root
	ON="env LD_PRELOAD=${TOOLS%/*}/shim/old_kernel.so ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0" \
		one_node "${LONG_LEASE[@]}" -o persistent=no
	leave_to_child
	rm child
	wait_for 10 has_no_watches
	stay k
}

# bats test_tags=kernels
@test "a claimant is still watched after an upgrade" {
	one_node "${LONG_LEASE[@]}"
	claimant killed 'claim(); reach("a.claimed"); die()'
	claimant exited 'claim(); reach("b.claimed")'
	at a.claimed
	at b.claimed
	ringfs upgrade
	rm {a,b}.claimed
	wait_for 10 is_offered killed
	wait_for 10 gone "$CLAIMANT"
	stay exited
}

@test "a claim stays if its process closes the file and is killed while the daemon is stalled" {
	one_node "${LONG_LEASE[@]}"
	claimant k 'fd = claim(); reach("claimed"); os.close(fd); die()'
	at claimed
	kill -STOP "$(pid_of a)"
	wait_for 10 grep -q '^State:.T' "/proc/$(pid_of a)/status"
	rm claimed
	wait_for 10 gone "$CLAIMANT"
	pause 1.1 # a shorter gap is no stall
	kill -CONT "$(pid_of a)"
	stay k
}

@test "the claim of a process outside the daemon's PID namespace stays" {
	need root unshare
	start_in_pid_namespace
	M=/proc/$(pid_of a)/root$PWD/a/mnt
	wait_for 10 grep -q ready "$M/status/state"
	run_claimant k 'claim(); die()'
	flock -n "$M/keys/probe" true
	wait_for 10 is_offered probe
	owned_are k
	kill_node a
}

n_watches() { # the daemon has further pidfds, of itself and its children
	local pid
	pid=$(pid_of a)
	cat "/proc/$pid/fdinfo/"* 2>/dev/null | grep '^Pid:' | grep -cvwE "$pid|$(herald_of a)" || true
}

has_no_watches() {
	[ "$(n_watches)" = 0 ]
}

@test "watches take at most an eighth of the daemon's descriptors, and end with the lock or the close" {
	need prlimit
	ON='prlimit --nofile=512' one_node "${LONG_LEASE[@]}"
	claimant k 'fds = [claim(str(i)) for i in range(100)]; reach("claimed")
for fd in fds[:10]: fcntl.flock(fd, fcntl.LOCK_EX)
reach("locked")'
	at claimed
	[ "$(n_watches)" = 64 ]
	rm claimed
	at locked
	[ "$(n_watches)" = 54 ]
	rm locked
	wait_for 10 has_no_watches
}

# Some thread is always in its open(2), or between that and its lock.
# bats test_tags=kernels,kernels-commits,separate
@test "a threaded service that is killed leaves no key in owned/" {
	one_node "${LONG_LEASE[@]}"
	for round in {1..10}; do
		run_claimant "$round" 'n_shipped = 0
def serve():
    global n_shipped
    for i in range(10**6):
        suffix = f"-{threading.get_native_id()}-{i}"
        with os.fdopen(claim(suffix)) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            os.remove(path.replace("/keys/", "/owned/") + suffix)
        n_shipped += 1
for _ in range(8): in_thread(serve)
while n_shipped < 30: time.sleep(0.005)
die()'
	done
	wait_for 10 owned_are
	[ -n "$(ls "$M/keys")$(ls "$M/parked")" ]
}
