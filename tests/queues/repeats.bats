#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# A producer that repeats its call until it succeeds or gets EEXIST has a job. Several nodes
# are tested in ring/late.bats and chaos.bash.
# shellcheck disable=SC2016 # inner shells and perl have their own variables

load ../helper

local_setup() {
	need fuse perl
	T=$BATS_TEST_TMPDIR
	PLACES=(. queues/q)
	export LC_ALL=C
}

local_teardown() {
	cd /
	disk ok
	[ -z "${ON-}" ] || umount "$M" # unshare does not forward SIGTERM
}

disk() { # WORD: see shim/disk.c
	echo "$1" >"$T/disk.new"
	mv "$T/disk.new" "$T/disk"
}

node() { # [ARG...]
	RINGFS_DISK=$T/disk LD_PRELOAD=$TOOLS/../shim/disk.so \
		ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 one_node "$@"
	cd "$M" || return
	retry_on EPROTONOSUPPORT,EROFS,ETIMEDOUT mkdir -p queues/q
}

is_offered() { # PLACE NAME NOTE
	wait_for 10 test -e "$1/recover/$2"
	[ "$(<"$1/keys/$2")" = "$3" ]
}

# Leave PLACE/parked/k with a note that may be incomplete.
park_incomplete() { # PLACE
	bash -c '{ echo half of the note; sh -c "kill \$\$"; } >"$0"; :' "$1/submit/k"
	wait_for 10 test -e "$1/parked/k"
}

# Run perl's CODE with the path $p, under a signal every 0.1 s. hang() stops the daemon's
# disk until 15 more signals have been sent.
under_signals() { # PATH CODE
	perl -e '($p, $disk) = @ARGV; $SIG{USR1} = sub {};
		sub disk { open D, ">$disk.new"; print D @_; close D; rename "$disk.new", $disk }
		pipe R, W; $parent = $$;
		unless (fork) {
			close W; sysread R, $_, 1 or exit;
			select(undef, undef, undef, 0.1), kill USR1, $parent for 1 .. 15;
			disk "ok"; exit
		}
		sub hang { disk "stuck"; syswrite W, 1 }
		END { local $?; close W; wait }'"$2" "$1" "$T/disk"
}

@test "a create that is repeated after EINTR succeeds, and its key stays" {
	node --op-timeout 30s
	for path in keys/a submit/b queues/q/keys/c; do
		under_signals $path 'use Fcntl; hang;
			$!{EINTR} or die $! until sysopen F, $p, O_WRONLY | O_CREAT | O_EXCL;
			syswrite F, "note" and close F or die $!'
	done
	echo note >keys/.new
	under_signals keys/d 'hang; $!{EINTR} or die $! until rename "keys/.new", $p'
	sync status
	is_offered . b note
	for path in owned/a queues/q/owned/c owned/d; do [ "$(<$path)" = note ]; done
}

@test "an interrupted rename into submit/ is not withdrawn" {
	node --op-timeout 30s
	for place in "${PLACES[@]}"; do
		echo note >"$place/submit/.new"
		under_signals "$place/submit" 'hang;
			$!{EINTR} or die $! until rename "$p/.new", "$p/k" or $!{EEXIST}'
		is_offered "$place" k note
	done
}

@test "a signal does not interrupt the close of a submission" {
	node --op-timeout 30s
	for place in "${PLACES[@]}"; do
		under_signals "$place/submit/k" 'use POSIX;
			$fd = POSIX::open $p, O_WRONLY | O_CREAT or die $!;
			hang; POSIX::close $fd or die $!'
		is_offered "$place" k ''
	done
}

@test "a failed submission frees its name while its file is still open" {
	node
	for place in "${PLACES[@]}"; do
		perl -e 'use Fcntl; open OLD, ">", $ARGV[0] and syswrite OLD, "old" or die $!;
			sysseek OLD, 70000, 0; syswrite OLD, "x" and die "not refused";
			sysopen NEW, $ARGV[0], O_WRONLY | O_CREAT | O_EXCL or die $!;
			close OLD and die "no error";
			syswrite NEW, "new" and close NEW or die $!' "$place/submit/k"
		is_offered "$place" k new
	done
}

# The kernel may report the last close late. A second descriptor has the same effect.
@test "EEXIST after an interrupted write and a close leaves a parked job" {
	need root unshare
	ON="unshare --pid --kill-child" # a handled signal ends only the write of an unknown caller
	node --op-timeout 30s
	for place in "${PLACES[@]}"; do
		perl -e 'use POSIX; use Time::HiRes "ualarm"; ($p, $disk) = @ARGV;
			sub disk { open D, ">$disk.new"; print D @_; close D; rename "$disk.new", $disk }
			open F, ">", $p and dup fileno F or die $!;
			disk "stuck"; $SIG{ALRM} = sub {}; ualarm 1e5, 1e5;
			!syswrite F, "note" and $!{ETIMEDOUT} or die "write: $!";
			ualarm 0; disk "ok"; close F;
			!sysopen F, $p, O_WRONLY | O_CREAT | O_EXCL and $!{EEXIST} or die "open: $!"
		' "$place/submit/k" "$T/disk"
		wait_for 10 test -e "$place/parked/k"
	done
}

@test "after EEXIST for an open submission, its withdrawal parks the key" {
	node
	for place in "${PLACES[@]}"; do
		run -137 bash -c 'cd "$1"; exec 7>submit/k; echo half >&7
			"$0" submit --ignore-existing k 7>&- && kill -9 $$' "$RINGFS_BIN" "$M/$place"
		wait_for 10 test -e "$place/parked/k"
	done
}

@test "each way to submit replaces an incomplete key, unless its note was edited" {
	node
	echo whole >"$T/note"
	for place in "${PLACES[@]}"; do
		for command in 'echo whole >submit/k' 'cp "$1" submit/k' \
			'cp "$1" submit/.k && mv submit/.k submit/k' '"$0" submit --note whole k'; do
			park_incomplete "$place"
			touch "$place/parked/k" # not an edit
			(cd "$place" && bash -c "$command" "$RINGFS_BIN" "$T/note")
			is_offered "$place" k whole
			rm "$place/recover/k"
		done
		park_incomplete "$place"
		echo edited >"$place/parked/k"
		run -1 bash -c ': >"$0"' "$place/submit/k"
		[[ $output == *'File exists' ]]
		[ "$(<"$place/parked/k")" = edited ]
	done
}

@test "a submission replaces a key that is just being parked" {
	node --op-timeout 30s
	disk 'delay 100'
	for place in "${PLACES[@]}"; do
		bash -c '{ echo half; sh -c "kill \$\$"; } >"$0"; echo whole >"$0"' "$place/submit/k"
		is_offered "$place" k whole
	done
}

@test "an incomplete key that was cancelled is neither replaced nor retried with the others" {
	node
	for place in "${PLACES[@]}"; do
		cd "$M/$place"
		park_incomplete .
		run -137 bash -c 'exec 7>submit/open; echo half >&7
			"$0" cancel k open 7>&- && kill -9 $$' "$RINGFS_BIN"
		ringfs submit --ignore-existing --note whole k open
		run -1 ringfs retry --all
		[ "$(echo parked/*)" = 'parked/k parked/open' ]
	done
}

@test "a replacement that is open during an upgrade is completed" {
	node
	for place in "${PLACES[@]}"; do
		park_incomplete "$place"
		bash -ec '{ printf who; "$0" upgrade >&2; echo le; } >"$1"' "$RINGFS_BIN" "$place/submit/k"
		is_offered "$place" k whole
	done
}

@test "a refused claim restores a key that its caller has discarded, but not a finished one" {
	node
	offer finished discarded
	mv recover/discarded parked/
	echo drain >ctl
	for key in finished discarded; do
		perl -e 'unlink $ARGV[0] or die $!; !open F, ">", $ARGV[0] and $!{EROFS} or die $!' keys/$key
	done
	sync status
	[ "$(ls keys)" = discarded ]
	[ "$(<parked/discarded)" = 'note of discarded' ]
}
