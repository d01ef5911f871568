# SPDX-License-Identifier: MIT
# Messages that advise something else than a repair. Each test follows the
# advice to the letter, and checks that nothing is lost. README.md lists them.
load ../helper
load ../hosts
load ../cluster
load advice

# Run a start of node ID that ends with STATUS and a message like PATTERN.
refused_as() { # STATUS ID PATTERN [ARG...]
	mkdir -p "$BATS_TEST_TMPDIR/$2"
	[ -n "${AT-}" ] || mkdir -p "$(mnt "$2")"
	mount_options --state "$(state_dir "$2")" --name "$2" --bind 127.0.0.1:0 "${@:4}"
	run "-$1" env RINGFS_TEST="$BATS_TEST_TMPDIR" timeout 100 "$RINGFS_BIN" mount -f \
		"${MOUNT_OPTIONS[@]}" "${AT:-$(mnt "$2")}"
	# shellcheck disable=SC2053 # a pattern
	[[ $output == *$3* ]] || fail "$output"
}

precious_node() { # ID [ARG...]: it gets the key `precious`
	start_node "$@"
	echo 'note of precious' >"$(mnt "$1")/submit/precious"
}

serves_precious() { # ID [ARG...]: starts it, and stops it again
	start_node "$@"
	has_note "$1" precious
	stop_node "$1"
}

address_of() { # ID
	fact "$1" self address
}

@test "a state that others could change or read is used after chmod or chown" {
	local s
	need root
	s=$(state_dir a)
	precious_node a
	stop_node a
	chmod o+w "$s"
	refused_as 77 a 'or: chmod o-w DIR'
	chmod o-w "$s"
	chown nobody "$s"
	refused_as 77 a 'use chown'
	run -77 ringfs repair --state "$s"
	[[ $output == *'run this as that user'* ]]
	chown root "$s"
	chown nobody "$s/key"
	refused_as 77 a 'run chown on it'
	chown root "$s/key"
	chmod 644 "$s/key"
	refused_as 77 a 'run chmod 600 on it'
	chmod 600 "$s/key"
	serves_precious a
}

@test "the advice works for a file in place of gossip's directory, and for a full disk" {
	local s
	need root
	s=$(state_dir a)
	mkdir -p "$s"
	mount -t tmpfs -o size=64m,mode=700 tmpfs "$s"
	SMALL_DISK=$s
	precious_node a
	stop_node a
	run ! dd if=/dev/zero of="$s/filler" bs=1M
	refused_as 71 a 'make room and start again'
	rm "$s/filler"
	rm -r "$s/gossip"
	: >"$s/gossip"
	refused_as 78 a 'move the file away'
	mv "$s/gossip" "$s/away"
	serves_precious a
}

local_teardown() {
	[ -z "${SMALL_DISK-}" ] || umount -l "$SMALL_DISK"
}

@test "the commands advised for a rejected mountpoint make it usable" {
	local m
	m=$(mnt a)
	precious_node a
	AT=$m refused_as 78 b 'unmount it with: ringfs umount'
	eval "${output##*with: }"
	wait_for 20 gone "$(pid_of a)"
	stop_node a
	rmdir "$m"
	AT=$m refused_as 78 a 'make it with: mkdir -p'
	eval "${output##*with: }"
	[ -d "$m" ]
	serves_precious a
}

@test "the advice works for a state directory, a port or a node name that is in use" {
	local address
	precious_node a
	address=$(address_of a)
	AT=$(mktemp -d -p "$BATS_TEST_TMPDIR") refused_as 78 a "process $(pid_of a); stop it"
	refused_as 75 b 'use --bind ADDR:PORT' --bind "$address" --join "$address" \
		--key-file "$(key_of a)"
	refused_as 78 b 'use --name' --name a --join "$address" --key-file "$(key_of a)"
	serves_precious b --join "$address" --key-file "$(key_of a)" --client
	stop_node a
	serves_precious a
}

@test "a node that lacks the secret key, or has a wrong one, joins after copying it" {
	local join
	precious_node a
	join=(--client --join "$(address_of a)")
	refused_as 78 b "copy the file 'key' from a member's state to '$(key_of b)'" "${join[@]}"
	ringfs keygen "$(key_of b)"
	refused_as 75 b "copy a member's key file to*$(key_of b)" "${join[@]}"
	cp "$(key_of a)" "$(key_of b)"
	refused_as 75 b 'start without --insecure' "${join[@]}" --insecure
	serves_precious b "${join[@]}"
	rm "$(key_of b)"
	refused_as 78 b "copy the file from another member's state" --client
	cp "$(key_of a)" "$(key_of b)"
	serves_precious b --client
}

@test "a new node that could bootstrap a second cluster joins the first by following the advice" {
	local key
	precious_node a
	key=(--key-file "$(key_of a)")
	refused_as 78 b 'correct its path' --key-file "$(key_of a).typo"
	refused_as 78 b 'join the cluster of that key with --join ADDR:PORT' "${key[@]}"
	refused_as 78 b 'let this one --join it' --client --new "${key[@]}"
	serves_precious b --client "${key[@]}" --join "$(address_of a)"
}

@test "a state of another cluster is kept, and an empty one joins or is restored" {
	local file=$BATS_TEST_TMPDIR/backup join
	precious_node a
	ringfs backup -m "$(mnt a)" "$file"
	join=(--key-file "$(key_of a)" --join "$(address_of a)")
	start_node b --new --key-file "$(key_of a)"
	ringfs submit -m "$(mnt b)" own
	stop_node b
	refused_as 78 b 'do not remove*start with an empty --state' "${join[@]}"
	serves_precious c --client "${join[@]}"
	refused_as 78 b 'start without --restore, or with an empty --state' \
		--key-file "$(key_of a)" --restore "$file"
	serves_precious d --restore "$file"
	start_node b --key-file "$(key_of a)"
	[ -e "$(mnt b)/keys/own" ]
}

@test "a moved voter whose peer is lost starts after the file 'place' is removed, as advised" {
	local s
	s=$(state_dir n1)
	cluster 3
	claim_noted n1 precious
	cut_power n1 n2 n3
	cp -a "$s" "$s.new"
	rm -r "$s"
	mv "$s.new" "$s"
	launch_again 2
	launch_again 1
	wait_for 20 grep -qF "remove '$s/place' and start again; if the original is still in use" "$(log_of n1)"
	stop_node n1
	rm "$s/place"
	back 1
	has_note n1 precious
}

@test "a node that ran recover-quorum beside a live majority is repaired, as the majority advises" {
	cluster 3
	claim_noted n1 precious
	stop_node n3
	ringfs recover-quorum --state "$(state_dir n3)" --yes-lose-what-only-they-had
	back 3
	wait_for 20 grep -q "stop the other node, and run 'ringfs repair' there" \
		"$(log_of n1)" "$(log_of n2)"
	stop_node n3
	follow 0 3 "repair --state $(state_dir n3) --key-file $(key_of n1)"
	back 3
	is_whole precious
}

@test "at the memory limit, keys are accepted again after the advised command" {
	cd "$BATS_TEST_TMPDIR"
	one_node
	echo memory 1 >"$M/ctl"
	head -c 30000 /dev/zero >note
	run -75 ringfs submit -Q app --note-file note j{1..40}
	[[ $output =~ raise\ the\ limit\ \(\'([^\']*)\' ]]
	(cd "$M" && eval "${BASH_REMATCH[1]}")
	ringfs submit -Q app --note-file note j40
	cmp note "$M/queues/app/keys/j1"
	cmp note "$M/queues/app/keys/j40"
}
