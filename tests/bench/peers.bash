# SPDX-License-Identifier: MIT
# What queues are compared with, for cluster.bash: NATS JetStream with three
# replicas, beanstalkd, and the bare FUSE loop. Also the slow disk.
# shellcheck shell=bash disable=SC2154,SC2034 # shared with cluster.bash
PEER_PORT=23810 # and the next six ports
PEERS=()
NATS=() BEANSTALKD='' # their addresses, as crowd.c takes them

NATS_PROMISE="NATS answers when two of three servers have the job in their page cache;"
NATS_PROMISE+=" ringfs, when they have flushed it"
BEANSTALKD_PROMISE="beanstalkd -f0 flushes each change, on one server"

# Run COMMAND so that slow_disk acts on the servers that it starts. NATS does not
# use the C library, but it does not wait for a flush either.
with_shim() { # COMMAND...
	LD_PRELOAD=${BENCH%/*}/shim/disk.so RINGFS_DISK=$D/disk "$@"
}

slow_disk() { # MS: added to each flush
	echo "delay $1" >"$D/disk"
}

# On hosts, if there are any; else on loopback.
start_nats() {
	local k ips=() routes='' enter=()
	for k in 1 2 3; do
		ips[k]=127.0.0.1
		[ -z "${HOSTS-}" ] || ips[k]=10.77.0.$k
		routes+=,nats://${ips[k]}:$((PEER_PORT + 3 + k))
	done
	NATS=()
	for k in 1 2 3; do
		NATS+=("${ips[k]}:$((PEER_PORT + k))${HOSTS:+@/run/netns/$(host_ns $k)}")
		[ -z "${HOSTS-}" ] || enter=(nsenter "--net=/run/netns/$(host_ns $k)")
		spawn "${enter[@]}" nats-server --jetstream --store_dir "$D/peers/nats$k" \
			--server_name "s$k" --addr "${ips[k]}" --port $((PEER_PORT + k)) \
			--cluster_name bench --routes "${routes#,}" \
			--cluster "nats://${ips[k]}:$((PEER_PORT + 3 + k))" \
			>>"$D/log/nats" 2>&1
		PEERS+=($!)
	done
}

nats_ready() {
	must wait_for 60 "$BENCH/crowd" stream "${NATS[0]}"
}

start_beanstalkd() {
	mkdir -p "$D/peers/beanstalkd"
	spawn beanstalkd -l 127.0.0.1 -p $PEER_PORT -b "$D/peers/beanstalkd" -f 0 \
		>>"$D/log/beanstalkd" 2>&1
	PEERS+=($!)
	BEANSTALKD=127.0.0.1:$PEER_PORT
	must wait_for 10 "$BENCH/crowd" put 1 1 1 $BEANSTALKD
}

start_bare() { # [empty]: the server of bare.c, or of empty.c
	local server=("$BENCH/bare" "$D/bare" 10)
	[ -z "${1-}" ] || server=(nice -n -15 "$BENCH/empty" "$D/bare") # the priority of ringfs
	mkdir -p "$D/bare"
	spawn "${server[@]}" >>"$D/log/bare" 2>&1
	PEERS+=($!)
	must wait_for 10 test -e "$D/bare/keys"
}

stop_peers() {
	((${#PEERS[@]} > 0)) || return 0
	kill "${PEERS[@]}" 2>/dev/null
	wait "${PEERS[@]}" 2>/dev/null
	PEERS=()
	detach "$D/bare"
	rm -rf "$D/peers"
}
