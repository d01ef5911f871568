# SPDX-License-Identifier: MIT
# Membership between hosts: real daemons, real sockets, cables that are cut.
load ../helper
load ../hosts

MEMBER_ARGS=(--preset local)

is_at() { # ID NAME ADDR
	[ "$(fact "$1" "$2" address)" = "$3" ]
}

@test "UP-15: members that join through one of them see each other, with the same facts" {
	members 3
	run -0 ls "$(mnt n2)/peers"
	output_is <<-'EOF'
		n1
		n2
		n3
		self
	EOF
	[ "$(readlink "$(mnt n2)/peers/self")" = n2 ]
	for word in id address incarnation boot; do
		[ "$(fact n1 n3 $word)" = "$(fact n2 n3 $word)" ]
		[ -n "$(fact n1 n3 $word)" ]
	done
	[ "$(fact n1 n3 address)" = "$(addr 3)" ]
}

@test "the same works with IPv6" {
	hosts 2
	BIND='[fd77::1]:7400' ON="nsenter --net=/run/netns/$(host_ns 1)" \
		start_node n1
	BIND='[fd77::2]:7400' ON="nsenter --net=/run/netns/$(host_ns 2)" \
		start_node n2 --join '[fd77::1]:7400' \
		--key-file "$(key_of n1)"
	wait_for 10 sees n1 n2 alive
	[ "$(fact n1 n2 address)" = '[fd77::2]:7400' ]
}

@test "a node that listens at IPv4 is told that it cannot join an IPv6 address" {
	mkdir "$BATS_TEST_TMPDIR/mnt"
	run -78 ringfs mount --state "$BATS_TEST_TMPDIR/state" \
		--bind 127.0.0.1:0 --join '[::1]:7400' --insecure \
		"$BATS_TEST_TMPDIR/mnt"
	[[ $output == *"one is IPv6, and the other is not; see --bind"* ]]
}

@test "a killed member is dead to all, and alive again when it returns" {
	members 3
	boot=$(fact n1 n3 boot)
	crash_node n3
	wait_for 10 sees n1 n3 dead
	wait_for 10 sees n2 n3 dead
	member 3
	wait_for 10 sees n1 n3 alive
	wait_for 10 sees n2 n3 alive
	(($(fact n1 n3 boot) > boot))
}

@test "a member reachable by TCP alone is shown as such, keeps its keys, and is not forgotten" {
	members 3
	for k in {1..99}; do touch "$(mnt n3)/keys/$k" 2>/dev/null && break; done
	wire udp 3 0
	wait_for 10 sees n1 n3 dead
	[ "$(fact n1 n3 reach)" = tcp ]
	[ "$(fact n1 n2 reach)" = both ]
	ringfs members -m "$(mnt n2)" | grep -q '^n3  *no-udp'
	run -1 ringfs status -m "$(mnt n1)"
	[[ $output == *$'\nno-udp n3'* ]]
	[[ $output == *$'\ncondition member_unreachable '* ]]
	run -1 ringfs forget -m "$(mnt n1)" n3
	[[ $output == *"the member is alive"* ]]
	[ -e "$(mnt n3)/owned/$k" ]
	wire udp 3 1
	all_see 3
	wait_for 20 eval '[ "$(fact n1 n3 reach)" = both ]'
	wait_for 20 ringfs status --check -m "$(mnt n1)"
}

@test "a member reachable by UDP alone is shown as such" {
	members 3
	wire tcp 3 0
	wait_for 20 eval '[ "$(fact n1 n3 reach)" = udp ]'
	ringfs members -m "$(mnt n1)" | grep -q '^n3  *no-tcp'
	wire tcp 3 1
	# Also between members that have no messages for each other.
	for id in n1 n2; do
		wait_for 20 eval '[ "$(fact $id n3 reach)" = both ]'
		wait_for 20 eval '[ "$(fact n3 $id reach)" = both ]'
	done
}

@test "a host that comes back at another port is found there" {
	members 3
	crash_node n3
	BIND=10.77.0.3:7999 ON="nsenter --net=/run/netns/$(host_ns 3)" \
		start_node n3 --preset local --key-file "$(key_of n1)" \
		--join "$(addr 1)"
	wait_for 10 sees n1 n3 alive
	wait_for 10 sees n2 n3 alive
	for id in n1 n2; do wait_for 10 is_at $id n3 10.77.0.3:7999; done
}

@test "a member that is stopped for long is dead, and refutes it when it continues" {
	members 3
	incarnation=$(fact n1 n2 incarnation)
	kill -STOP "$(pid_of n2)"
	wait_for 10 sees n1 n2 dead
	kill -CONT "$(pid_of n2)"
	wait_for 10 sees n1 n2 alive
	wait_for 10 sees n3 n2 alive
	(($(fact n1 n2 incarnation) > incarnation))
}

@test "each side of a partition declares the other dead, and both reunite by themselves" {
	members 4
	split "1 2" "3 4"
	wait_for 10 sees n1 n3 dead
	wait_for 10 sees n2 n4 dead
	wait_for 10 sees n3 n1 dead
	wait_for 10 sees n1 n2 alive
	wait_for 10 sees n3 n4 alive
	heal
	all_see 4
}

incarnations() { # ID...
	local id
	for id; do fact "$id" "$id" incarnation; done
}

# A member refutes each suspicion with a new incarnation. The probes of the wan preset
# wait for a second, so that a busy machine causes none.
@test "a link that is cut in one direction makes no member suspect" {
	MEMBER_ARGS=(--preset wan)
	members 4
	before=$(incarnations n1 n2)
	wire cut 1 2
	sleep 15 # each has probed the other, and has heard of the result
	heal
	all_see 4
	run -0 incarnations n1 n2
	output_is <<<"${before:?}"
}

@test "a link that loses, delays and duplicates packets kills nobody" {
	hosts 4
	MEMBER_ARGS=(--preset lan)
	member 1
	for k in 2 3 4; do launch_member $k; done
	for k in 2 3 4; do started n$k; done
	all_see 4
	wire loss 100
	wire delay 3000 3000
	wire copy 50
	for _ in {1..40}; do
		for k in 1 2 3 4; do
			! sees n1 n$k dead || fail "n$k was called dead"
		done
		sleep 0.2
	done
}

has_repeated() { # N: the kernel has sent data to host 2 again, so many times
	on 1 ss -tinH state established dst 10.77.0.2 |
		grep -qE "retrans:[0-9]+/($1|[0-9][0-9])"
}

# The kernel gives a connection up after 5 s. It repeats 4 times until then if it
# waits twice as long each time.
@test "lost urgent messages are repeated soon, and not more and more rarely" {
	need ss
	members 2
	wire tcp 2 0
	wait_for 10 has_repeated '[7-9]'
}

@test "a member that leaves is shown as left, and can be forgotten" {
	members 3
	run -1 rm "$(mnt n1)/peers/n3"
	[[ $output == *'Device or resource busy'* ]]
	ringfs leave -m "$(mnt n3)"
	wait_for 10 sees n1 n3 left
	wait_for 10 sees n2 n3 left
	rm "$(mnt n1)/peers/n3"
	[ ! -e "$(mnt n1)/peers/n3" ]
	wait_for 10 [ ! -e "$(mnt n2)/peers/n3" ]
}

@test "garbage at the port changes nothing" {
	members 2
	before=$(ps -o rss= -p "$(pid_of n1)")
	head -c 30000000 /dev/urandom |
		on 2 nc -u -w 1 10.77.0.1 7400 || true
	for _ in 1 2 3; do
		head -c 30000000 /dev/urandom |
			on 2 timeout 5 nc -N 10.77.0.1 7400 || true
	done
	all_see 2
	after=$(ps -o rss= -p "$(pid_of n1)")
	((after < before + 20000)) || fail "from $before to $after kB"
}

@test "UP-24: ten nodes that join at once are all members" {
	hosts 10
	member 1
	for k in {2..10}; do launch_member $k; done
	for k in {2..10}; do started n$k; done
	all_see 10
}

@test "clocks a year apart do no harm" {
	hosts 2
	member 1
	LD_PRELOAD=$TOOLS/../shim/clock.so member 2
	wait_for 10 sees n1 n2 alive
	wait_for 10 sees n2 n1 alive
	touch "$(mnt n2)/keys/k" || true
	crash_node n2
	wait_for 10 sees n1 n2 dead
}

# Start nK on host K, bound to all addresses; the others join n1.
start_unbound() { # K [ARG...]
	local via=$BATS_TEST_TMPDIR/n1/state/key join=()
	(($1 == 1)) || join=(--join 10.77.0.1:7400 --key-file "$via")
	ON="nsenter --net=/run/netns/$(host_ns "$1")" BIND=0.0.0.0:7400 \
		launch_node "n$1" "${@:2}" "${join[@]}"
}

@test "bound to all addresses, and without a default route, nodes are found" {
	hosts 2
	for k in 1 2; do
		run -2 on $k ip route get 192.0.2.1
		start_unbound $k
		started n$k
	done
	[ "$(awk '$1 == "address" { print $2 }' "$(mnt n2)/peers/n1")" = 10.77.0.1:7400 ]
}

@test "a node whose own name is a loopback address may be told to join itself, too" {
	hosts 2
	start_unbound 1
	started n1
	start_unbound 2 --join localhost:7400
	started n2
	[ "$(fact n2 n2 address)" = 10.77.0.2:7400 ]
	all_see 2
}

@test "a name with addresses in two networks makes no member move to and fro" {
	need unshare
	hosts 2
	for k in 1 2; do on $k ip addr add "10.78.0.$k/24" dev eth0; done
	start_unbound 1
	started n1
	cd "$BATS_TEST_TMPDIR"
	printf '10.7%s.0.1 both\n' 7 8 >ab
	printf '10.7%s.0.1 both\n' 8 7 >ba
	cp ab names
	printf 'mount --bind names /etc/hosts && exec "$@"\n' >named
	ON="nsenter --net=/run/netns/$(host_ns 2) unshare --mount sh named" \
		BIND=0.0.0.0:7400 launch_node n2 --join both:7400 \
		--key-file "$(key_of n1)" -o persistent=no # no process outside could unmount
	wait_for 20 sees n1 n2 alive
	# It is resolved after 1, 3 and 7 seconds.
	for names in ba ab ba ab; do
		cat $names >names
		sleep 2
	done
	n=$(grep -c 'reach this node at' "$(log_of n2)") || true
	((n <= 1)) || fail "it has moved $n times"
}

@test "a member whose address changes while it runs is found at the new one" {
	hosts 3
	for k in 1 2 3; do
		start_unbound $k
		started n$k
	done
	all_see 3
	for k in 1 3; do # n1 began the cluster, and has no member to join
		on $k ip addr flush dev eth0
		wait_for 20 sees n2 n$k dead
		on $k ip addr add 10.77.0.3$k/24 dev eth0
		wait_for 20 is_at n2 n$k 10.77.0.3$k:7400
		wait_for 20 sees n2 n$k alive
		wait_for 20 touch "$(mnt n$k)/keys/at-home-$k"
	done
}

@test "a member that starts before its network is found when that is up" {
	hosts 2
	for k in 1 2; do
		start_unbound $k
		started n$k
	done
	stop_node n2
	on 2 ip addr flush dev eth0
	start_unbound 2
	wait_for 10 eval 'on 2 ss -Hlun | grep -q :7400'
	on 2 ip addr add 10.77.0.2/24 dev eth0
	started n2
	wait_for 10 is_at n1 n2 10.77.0.2:7400
}

# No router answers, so the hosts do not learn that their packets are too long.
@test "a node joins over a path that silently loses packets of more than 1280 bytes" {
	hosts 2
	member 1
	wait_for 20 touch "$(mnt n1)/keys/long"
	head -c 3000 /dev/zero | tr '\0' x >"$(mnt n1)/owned/long"
	head -c 3000 /dev/zero | tr '\0' x >"$(mnt n1)/model/long"
	wire mtu 1280
	member 2
	wait_for 20 cmp "$(mnt n1)/model/long" "$(mnt n2)/model/long"
	cmp "$(mnt n1)/keys/long" "$(mnt n2)/keys/long"
}
