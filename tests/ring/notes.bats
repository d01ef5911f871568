#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A request leaves out the unchanged start of a note.
load ../helper
load ../hosts
load ../cluster

NOTE_BYTES=65536
N_KEYS=16

local_setup() {
	need fuse root ip nsenter
	T=$BATS_TEST_TMPDIR
	MEMBER_ARGS=(--preset wan --op-timeout 30s)
	hosts 3
	cluster 3
	LEADER=$(leader n1)
	FOLLOWER=$(others 3 "$LEADER" | head -n 1)
	HERE=$(mnt "$FOLLOWER")
	head -c $NOTE_BYTES /dev/urandom >"$T/note"
}

n_sent() {
	on "${FOLLOWER#n}" awk '$1 == "eth0:" { print $10 }' /proc/net/dev
}

# Run COMMAND with each of the paths PREFIX1, PREFIX2 ..., and check how much the follower
# sends, in percent of their notes.
sends_at_most() { # PERCENT PREFIX COMMAND...
	local i before percent
	before=$(n_sent)
	for ((i = 1; i <= N_KEYS; i++)); do "${@:3}" "$HERE/$2$i"; done
	percent=$((($(n_sent) - before) * 100 / (N_KEYS * NOTE_BYTES)))
	((percent <= $1)) || fail "$2: ${*:3} sends $percent %"
	sync "$(mnt "$LEADER")/status"
	for ((i = 1; i <= N_KEYS; i++)); do
		cmp "$T/note" "$(mnt "$LEADER")/${2%/*}/../keys/${2##*/}$i"
	done
}

write_in() { # BYTES PATH
	dd if="$T/note" of="$2" bs="$1" status=none
}

@test "a note crosses the network once, also in pieces, and a touch sends none" {
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT mkdir -p "$HERE/queues/q"
	for place in . queues/q; do
		sends_at_most 160 $place/submit/whole write_in 64k
		sends_at_most 160 $place/submit/pieces write_in 8k
		sends_at_most 160 $place/keys/held write_in 8k
		sends_at_most 50 $place/owned/held touch
	done
}

@test "concurrent writes through two paths of a key leave the note that its node has built" {
	need python3
	python3 - "$HERE" <<-'EOF'
		import os, sys
		from concurrent.futures import ThreadPoolExecutor
		os.chdir(sys.argv[1])
		files = [os.open("keys/k", os.O_WRONLY | os.O_CREAT | os.O_APPEND),
		         os.open("owned/k", os.O_WRONLY | os.O_APPEND)]
		lines = [[b"%d %3d %300s\n" % (n, i, b"") for i in range(50)] for n in range(2)]
		list(ThreadPoolExecutor(2).map(lambda n: [os.write(files[n], l) for l in lines[n]], [0, 1]))
		assert sorted(open("keys/k", "rb")) == lines[0] + lines[1]
		os.ftruncate(files[1], 1000)
		os.pwrite(os.open("owned/k", os.O_WRONLY), b"x", 500)
		note = open("keys/k", "rb").read()
		assert len(note) == 1000 and note[500:501] == b"x"
	EOF
	sync "$(mnt "$LEADER")/status"
	cmp "$HERE/keys/k" "$(mnt "$LEADER")/keys/k"
}
