#!/usr/bin/env bats
# SPDX-License-Identifier: MIT
# SWIM in virtual time: dissemination, and comparisons of tables. See swim.bats.
load ../helper
load ../swim

@test "D1, SV-R6: an event causes a bounded number of packets, then silence" {
	for_seeds 1 10 <<-'EOF'
		trace * none
		nodes 10 known
		run 2000
		zero
		leave 4
		run 3000
		is quiet
		is sent news * < 91   # 10 members, 8 times each, and some
		zero
		run 20000
		is sent news * = 0
		is sent compare * = 0
	EOF
}

@test "D3: a hundred simultaneous changes reach all in less than 6 log2 n periods" {
	run -0 "$SIM" measure storm 100
	awk '{ exit !($(NF - 1) < 6 * log(100) / log(2)) }' <<<"$output"
}

@test "D4: acks carry news" {
	sim <<-'EOF'
		trace * none
		set push 0
		nodes 2 known
		run 350
		cut 2 1
		run 20
		meta 2 changed
		trace 1 event
		run 29     # its own probe, at 400, must not reach
		heal
		run 300
	EOF
	[[ $output == "["*"] 1 > event -> facts 2"* ]]
}

@test "retransmit limit: news misses as many members as the model predicts" {
	local n loss least out
	while read -r n loss least; do
		run -0 "$SIM" measure spread "$n" 300 "$loss"
		out=$(awk '{ print $8 }' <<<"$output")
		awk -v a="$out" -v b="$least" 'BEGIN { exit !(a >= b) }' ||
			fail "n $n, loss $loss %: $out, want $least"
	done <<-'EOF'
		5 0 0.995
		9 0 0.995
		50 0 0.995
		50 10 0.98
		50 30 0.95
		99 30 0.95
	EOF
}

@test "D8: a comparison of tables goes both ways" {
	sim <<-'EOF'
		trace * none
		nodes 6 known
		set push 3
		run 1000
		split 1-3 4-6
		run 50
		meta 1 one
		meta 5 five
		run 100
		heal
		wait 10000 agree
	EOF
}

@test "D8: two groups that agree within themselves notice that they differ" {
	for_seeds 1 10 <<-'EOF'
		trace * none
		set probes 3    # so that a member of the same group was always heard recently
		nodes 6 known
		run 1000
		split 1-3 4-6
		run 50
		meta 1 one
		run 290     # the whole group knows it, and sends no more news
		heal
		run 1
		not agree
		wait 3000 agree
		run 1000
		zero
		run 10000
		is sent compare * = 0
	EOF
}

@test "what news has missed is found by comparison, without further news" {
	sim <<-'EOF'
		trace * none
		nodes 8 known
		run 1000
		cut * 8
		meta 3 changed
		run 290     # all but 8 have been told, and news has ended
		heal
		wait 5000 agree
		run 1000
		zero
		run 10000
		is sent compare * = 0
	EOF
}

@test "D10: ICMP errors and garbage do not stop a member from receiving" {
	sim <<-'EOF'
		trace * none
		refuse 1
		nodes 3
		run 1000
		inject 1 2 deadbeef
		inject 1 2 00
		inject 2 1 0101000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000
		kill 3
		wait 2000 1-2 sees 3 dead
		start 3
		join 3 1
		wait 2000 * sees * alive
	EOF
}

@test "D11: links carry nothing but encoded bytes" {
	local script='
		trace * status event
		CODEC
		nodes 5
		link * * loss 20 jitter 20 duplicate 10 reorder 10
		run 3000
		kill 3
		run 5000
		start 3
		join 3 1
		wait 20000 * sees * alive'
	sim <<<"${script/CODEC/}"
	local plain=$output
	sim <<<"${script/CODEC/codec}"
	[ "$output" = "$plain" ]
	# A seal accepts nothing twice.
	script=${script/duplicate 10/}
	sim <<<"${script/CODEC/}"
	plain=$output
	sim <<<"${script/CODEC/codec seal}"
	[ "$output" = "$plain" ]
}

@test "D11: with seals, too, the same seed gives the same run" {
	local script='
		trace * none
		codec seal
		nodes 9
		link * * loss 20 jitter 20 duplicate 10 reorder 10
		run 3000
		split 1-4 5-9
		kill 3
		run 5000
		heal
		wipe 3
		start 3
		join 3 1
		wait 20000 * sees 1-2,4-9 alive
		inject 1 2 deadbeef
		stop 4
		run 3000
		continue 4
		wait 20000 * sees 3-4 alive
		hash'
	sim <<<"$script"
	local first=$output
	sim <<<"$script"
	[ "$output" = "$first" ]
}

@test "UP-35: a datagram never exceeds the configured MTU" {
	sim <<-'EOF'
		trace * none
		link * * mtu 1400 loss 20
		nodes 40
		wait 20000 * sees * alive
		wait 20000 agree
	EOF
}

@test "the same seed gives the same run, another seed a different one" {
	local script='
		trace * status probe repair event
		nodes 9
		link * * loss 20 jitter 20 duplicate 10 reorder 10
		run 3000
		split 1-4 5-9
		run 5000
		heal
		run 5000
		hash'
	run -0 "$SIM" --seed 7 <<<"$script"
	local first=$output
	run -0 "$SIM" --seed 7 <<<"$script"
	[ "$output" = "$first" ]
	run -0 "$SIM" --seed 8 <<<"$script"
	[ "$output" != "$first" ]
}

@test "the traffic of an idle cluster does not grow with its size" {
	run -0 "$SIM" measure bytes
	[ "$(awk '{ print $4 }' <<<"$output" | sort -u | wc -l)" -eq 1 ]
}

@test "news is pushed at once, then at the gossip interval" {
	sim <<-'EOF'
		trace * none
		nodes 10 known
		run 2001
		zero
		meta 1 changed
		is sent news 1 = 3
		run 99.9
		is sent news 1 = 3
		run 0.2
		is sent news 1 = 6
	EOF
}

@test "an address without an answer is tried after 0, 0.4, 1.2, 2.8 s ..." {
	sim <<-'EOF'
		trace * none
		nodes 2 apart
		kill 2
		join 1 2
		is sent ping 1 = 1
		run 399.9
		is sent ping 1 = 1
		run 0.2
		is sent ping 1 = 2
		run 799.8
		is sent ping 1 = 2
		run 0.2
		is sent ping 1 = 3
		run 600000
		zero
		run 60001
		is sent ping 1 = 1   # finally once a minute, without end
	EOF
}

@test "the dead are tried at the reconnect interval" {
	sim <<-'EOF'
		trace * none
		nodes 2 known
		run 100
		kill 2
		run 1850    # long dead; the interval is 2 s from the start
		is 1 sees 2 dead
		zero
		run 49.9
		is sent ping 1 = 0
		run 0.2
		is sent ping 1 = 1
		run 2000
		is sent ping 1 = 2
	EOF
}

@test "the dead are remembered for tombstone_us, not longer" {
	sim <<-'EOF'
		trace * none
		set tombstone 4000
		nodes 3 known
		run 399
		kill 2
		wait 1000 1 sees 2 dead   # at 1075.49
		run 3999.9
		is members 1 = 3
		run 0.2
		is members 1 = 2
	EOF
}

@test "a leaving member waits a second at most" {
	sim <<-'EOF'
		trace * none
		set gossip 5000
		nodes 10 known
		run 6000
		trace 2 event
		leave 2
		run 999.9
		say not yet
		run 0.2
	EOF
	output_is <<-'EOF'
		not yet
		[ 7000] 2 > event -> told
	EOF
}

@test "after random faults all members agree" {
	local seed
	for seed in $(seq 1 "${ROUNDS:-60}"); do
		"$ROOT"/tests/sim/chaos.bash "$seed" |
			"$SIM" --seed "$seed" >"$BATS_TEST_TMPDIR/out" 2>&1 ||
			fail "tests/sim/chaos.bash $seed: $(tail -n 3 "$BATS_TEST_TMPDIR/out")"
	done
}

@test "a thousand members see a death within seconds" {
	run -0 "$SIM" measure big 1000
	[[ $output == *"a death known first after "* ]]
	awk '/to all after/ { for (i = 1; i < NF; i++) if ($i == "after") ms = $(i + 1) }
		END { exit !(ms + 0 < 8000) }' <<<"$output"
}

# `make soak` runs all parts, with up to 10,000 members.
@test "the statistics of clusters of up to ten members are within their bounds" {
	MOST=10 SEED=1 REPEAT=1 RINGFS_BIN=$RINGFS_BIN "$ROOT/tests/sim/statistics.bash" \
		probe spread detect bytes values oneway stopped heal
}
