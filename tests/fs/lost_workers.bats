#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# owned/K does not exist for a worker that has lost K (ringfs-tree.5).
# shellcheck disable=SC2016 # the inner shells'

load ../helper
load ../hosts
load ../cluster

local_setup() {
	need fuse
	cd "$BATS_TEST_TMPDIR" || return
	SHELLS=()
}

local_teardown() {
	cd /
	kill -KILL "${SHELLS[@]}"
	wait "${SHELLS[@]}" 2>/dev/null || true
}

# Start a shell that runs each line that ask() sends it, in DIR. All share a process group.
start_shell() { # NAME DIR
	mkfifo "$1.ask"
	spawn bash -c 'cd "$1" && while read -r line <&7; do
		eval "$line" >"$0.out" 2>&1
		echo $? >"$0.tmp"
		mv "$0.tmp" "$0.status"
	done 7<>"$0.ask"' "$PWD/$1" "$2"
	SHELLS+=($!)
}

ask() { # NAME LINE
	rm -f "$1.status"
	echo "$2" >"$1.ask"
	wait_for 30 test -e "$1.status"
	cat "$1.out"
	return "$(<"$1.status")"
}

# The shell "old" becomes the worker of k.
start_old() {
	D=$M
	start_shell old "$D"
	ask old 'exec 9>keys/k && flock 9'
}

discard() {
	mv "$D/owned/k" "$D/parked/"
	rm "$D/parked/k"
}

# The shell "new" becomes the worker of k, which is offered or absent.
start_new() {
	start_shell new "$D"
	ask new 'if [ -e keys/k ]; then exec 9<recover/k; else exec 9>keys/k; fi; flock 9 && echo new >owned/k'
}

is_spared() {
	local line
	for line in 'test -e owned/k' 'cat owned/k' 'echo old >owned/k' 'echo old >>owned/k' 'touch owned/k' \
		'echo old >owned/.t && mv owned/.t owned/k' 'cp -f /etc/passwd owned/k' \
		'install /etc/passwd keys/k' 'mv owned/k done/' 'mv owned/k recover/' \
		'sh -c "rm owned/k; exit"' 'rm keys/k' 'ls owned | grep -x k'; do
		run ! ask old "$line"
	done
	ask old 'ls -l owned'
	[ "$(<"$D/owned/k")" = new ]
}

finish_offer() {
	mv "$(mnt n2)"/{recover/k,done/} || mv "$(mnt n3)"/{recover/k,done/}
}

restart() {
	kill_node a
	start_node a
}

@test "a lost worker cannot change a newer job, which its own worker finishes" {
	one_node
	start_old
	discard
	start_new
	is_spared
	ask new 'sed -i s/new/newer/ owned/k && ls owned | grep -x k && rm owned/k'
	ringfs wait -m "$M" k
}

@test "nor the next attempt, even after it has unlocked its file, but it sees other keys" {
	one_node
	start_old
	ask old 'flock -u 9'
	wait_for 10 test -e "$M/recover/k"
	start_new
	is_spared
	mkdir "$M/queues/q"
	touch "$M/keys/other" "$M/queues/q/keys/k"
	ask old 'rm owned/other queues/q/owned/k'
}

@test "nor a key without a worker, unless it has claimed or taken that itself" {
	one_node
	start_old
	discard
	echo new >"$M/keys/k"
	is_spared
	rm "$M/owned/k"
	ask old 'touch keys/k && rm owned/k'
	ask old 'echo x >keys/.t && mv keys/.t keys/k && rm owned/k'
	ask old "'$RINGFS_BIN' claim -m . k && rm owned/k"
	offer k
	ask old 'mv recover/k owned/ && rm owned/k'
	echo new >"$M/keys/k"
	is_spared
}

@test "a lost worker sees the name again once its file is closed" {
	one_node
	start_old
	discard
	start_new
	ask old 'exec 9<&-'
	wait_for 10 ask old 'test -e owned/k'
}

@test "a worker that has succeeded sees the next job, also after a restart" {
	one_node --lease 60s
	start_old
	ask old 'rm owned/k && exec 8>keys/k && flock 8 && mv owned/k done/ && rm done/k'
	start_new
	ask old 'test -e owned/k'
	restart
	[ -e "$M/owned/k" ]
	ask old 'rm owned/k'
}

@test "a lost worker and its children can be the next worker" {
	need python3
	one_node
	start_old
	discard
	ask old 'flock keys/k sh -c "echo x >owned/k && rm owned/k"'
	ask old 'exec 8>keys/k && flock 8 && echo x >owned/k && rm owned/k'
	offer k
	ask old "'$RINGFS_BIN' work -m . --once -- sh -c 'test -e owned/k && touch \"$PWD/seen\"'"
	[ -e seen ]
	cd "$M"
	python3 -c 'import fcntl, os, subprocess, threading
def job(end):
    fd = os.open("keys/server", os.O_CREAT | os.O_WRONLY)
    assert os.path.exists("owned/server")
    fcntl.flock(fd, fcntl.LOCK_EX)
    end()
def lose():
    os.rename("owned/server", "parked/server")
    os.unlink("parked/server")
thread = threading.Thread(target=job, args=[lose])
thread.start()
thread.join()
job(lambda: os.unlink("owned/server"))
job(lambda: subprocess.run(["rm", "owned/server"], check=True))'
}

@test "a worker stays lost through upgrades, and can become lost after one" {
	one_node --lease 60s
	start_old
	ringfs upgrade -m "$M"
	discard
	ringfs upgrade -m "$M"
	start_new
	is_spared
	ringfs upgrade -m "$M"
	is_spared
	restart
	is_spared
}

@test "a worker stays lost through crashes and stops, until it closes its file" {
	one_node --lease 60s
	start_old
	discard
	restart
	stop_node a
	start_node a
	start_new
	is_spared
	restart
	ringfs upgrade -m "$M"
	is_spared
	ask old 'exec 9<&-'
	wait_for 10 ask old 'test -e owned/k'
}

@test "a worker is not lost if it has closed its file while no daemon ran" {
	one_node
	start_old
	discard
	kill_node a
	ask old 'exec 9<&-'
	stat -f "$M" # the holder answers this after the close
	start_node a
	start_new
	ask old 'rm owned/k'
}

@test "a worker is lost if the daemon returns after the lease" {
	one_node --lease 1500ms
	start_old
	watch a owned
	kill_node a
	wait_for 20 grep -q DELETE a.events
	start_node a
	wait_for 10 test -e "$M/recover/k"
	start_new
	is_spared
}

@test "a restart makes a lost worker of one that has read take in a queue" {
	one_node
	D=$M/queues/q
	mkdir "$D"
	echo job >"$D/submit/k"
	start_shell old "$D"
	ask old 'exec 9<>take && read -r _ <&9 && test -e owned/k'
	restart
	wait_for 10 test -e "$D/recover/k"
	start_new
	is_spared
}

@test "a worker is lost if its key has succeeded on another node" {
	cluster 3
	M=$(mnt n1)
	start_old
	split 1 "2 3"
	wait_for 30 finish_offer
	heal
	wait_for 30 test -e "$M/done/k"
	insist rm "$M/done/k"
	wait_for 30 is n1 ready
	start_new
	is_spared
}
