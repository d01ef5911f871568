#!/bin/bash
# SPDX-License-Identifier: MIT
# Usage: tests/system/containers.bash [compose | daemonset | manual]...
#
# Runs compose.yml and daemonset.yml of man/examples, and the advice on containers in
# ringfs-containers(7), under podman, as root, after `make static`.
# Machines are namespaces on a bridge without an uplink, so no image
# registry is used: the Dockerfile gets Debian's BusyBox and build/ringfs-static.
# dnsmasq stands in for the headless Service. kubernetes.bash tests with a kubelet.
set -u
cd "$(dirname "$0")/../.." || exit
. tests/lib/debian.bash
ROOT=build/containers # Debian 13, because the podman of 12 cannot run the DaemonSet
PACKAGES=aardvark-dns,busybox-static,catatonit,crun,dnsmasq-base,iproute2,mount,netavark
PACKAGES+=,nftables,podman,podman-compose,procps,systemd
D=/mnt

eventually() { # COMMAND...
	local end=$((SECONDS + 120))
	until "$@"; do
		((SECONDS < end)) || return
		sleep 1
	done
}

# All cgroups that podman creates are below one that is removed afterwards.
if [ $$ != 1 ]; then
	[ -e $ROOT/usr/bin/systemd-socket-activate ] || { rm -rf --one-file-system $ROOT $ROOT.new &&
		bootstrap 13 $ROOT.new $PACKAGES && mv $ROOT.new $ROOT; } || exit
	group=$(findmnt -fno TARGET -t cgroup2)$(sed -n 's/^0:://p' /proc/self/cgroup)/ringfs-$$
	mkdir "$group" || exit
	trap 'echo 1 >"$group/cgroup.kill"; eventually find "$group" -type d -delete' EXIT
	(echo 0 >"$group/cgroup.procs" &&
		exec unshare --cgroup --net --mount --pid --mount-proc --kill-child \
			tests/system/containers.bash "$@")
	exit
fi
declare -A unshared # the parent of each machine's first process
trap 'exit 130' INT TERM HUP

on() { # MACHINE COMMAND...
	nsenter -t "$(pgrep -P "${unshared[$1]}")" -m -u -n -p "${@:2}"
}

step() { # SENTENCE FUNCTION
	(set -ex && "$2") >"$D/log" 2>&1
	# shellcheck disable=SC2181 # a condition would turn set -e off
	(($?)) || { echo "ok - $1" && return; }
	echo "not ok - $1"
	tail -n 40 "$D/log"
	for machine in "${!unshared[@]}"; do
		on "$machine" sh -c 'podman ps -aq | xargs -rn1 podman logs --tail 10'
	done
	exit 1
}

# ---- Machines ----

enter_root() {
	mount --bind $ROOT $ROOT && mount --bind -o ro . $ROOT/opt && cd $ROOT &&
		mount --rbind /dev dev && mount -t proc none proc && mount -t sysfs none sys &&
		mount -t cgroup2 none sys/fs/cgroup && mount -t tmpfs none ".$D" &&
		pivot_root . media && hash -r && umount -l /media && cd $D || return
	unset TMPDIR XDG_RUNTIME_DIR
}

configure_podman() {
	export CONTAINERS_CONF=$D/containers.conf CONTAINERS_STORAGE_CONF=$D/storage.conf
	export BUILDAH_ISOLATION=chroot
	cat >"$CONTAINERS_CONF" <<-EOF
		[containers]
		log_driver = "k8s-file"
		default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
		pids_limit = 0
		[engine]
		cgroup_manager = "cgroupfs"
		events_logger = "none"
		pull_policy = "never"
		[network]
		network_backend = "netavark"
		network_config_dir = "/var/lib/networks"
	EOF
	cat >"$CONTAINERS_STORAGE_CONF" <<-EOF
		[storage]
		driver = "vfs"
		graphroot = "/var/lib/containers"
		runroot = "/run/containers"
	EOF
}

# Copy the examples, with a Dockerfile that neither compiles nor pulls.
prepare_sources() {
	mkdir -p src/{man,built} src/base/{bin,etc,tmp}
	cp -r /opt/man/examples src/man/
	cp -r /opt/build/{ringfs-static,licenses} src/built/
	cp "$(command -v busybox)" src/base/bin/
	chroot src/base /bin/busybox --install -s /bin
	sed -i '/^RUN apt-get/d; /^RUN make/d; s|^FROM debian:12|FROM scratch|
		s|^COPY \. /ringfs|COPY built /ringfs/build|
		s|^FROM busybox|FROM scratch\nCOPY base /|' src/man/examples/Dockerfile
}

boot() { # MACHINE, a number
	unshare --net --mount --uts --pid --mount-proc --kill-child catatonit -P &
	unshared[$1]=$!
	eventually pgrep -P $! -x catatonit >/dev/null || exit
	ip link add "m$1" type veth peer name eth0 netns $!
	ip link set "m$1" master br0 up
	on "$1" sh -ec "hostname m$1
		ip link set lo up; ip link set eth0 up; ip address add 10.7.0.$1/24 dev eth0
		for dir in /run /srv /var/lib /var/tmp /dev/shm; do mount -t tmpfs none \$dir; done
		mount --make-shared /srv" || exit
}

# ---- compose.yml ----

compose() { on 9 podman-compose -f "$D/src/man/examples/compose.yml" "$@"; }
service() { on 9 podman exec "examples_$1_1" "${@:2}"; }

services_have_key() {
	for n in n1 n2 n3; do
		eventually service $n sh -c 'grep -x ready $RINGFS/status/state && ls $RINGFS/keys/k'
	done
}

compose_starts() {
	compose up -d
	service n1 true # podman-compose hides errors
	eventually service n1 grep -x 'voters 3' /srv/ring/status/quorum
	eventually service n1 touch /srv/ring/keys/k
	services_have_key
}

compose_replaces() {
	compose down
	on 9 podman volume rm examples_n1
	compose up -d
	services_have_key
	compose down
}

test_compose() {
	boot 9
	step "compose.yml: one command starts one ring" compose_starts
	step "compose.yml: the ring restarts without the state of n1" compose_replaces
}

# ---- daemonset.yml ----

# Play the daemon and its holder. Resource requests would need cgroup controllers.
play() { # MACHINE KEY_FILE
	on "$1" sh -c 'podman pod rm -af && podman secret rm -a && podman volume rm -a'
	{
		echo "{apiVersion: v1, kind: Secret, metadata: {name: ringfs}," \
			"data: {key: $(base64 -w0 "$2")}}"
		awk -v RS='---\n' '/kind: DaemonSet/ && !/metrics/ { print "---\n" $0 }' \
			src/man/examples/daemonset.yml | sed /resources:/d
	} | on "$1" podman kube play --build=false -
}

publish() { # MACHINE...
	printf '10.7.0.%s ringfs\n' "$@" >endpoints
	kill -HUP "$DNSMASQ"
}

machines_have_key() { # MACHINE...
	for machine; do
		eventually on "$machine" grep -x ready /srv/ring/status/state
		eventually on "$machine" ls /srv/ring/keys/k
	done
}

daemonset_starts() {
	on 1 podman build -t ringfs:local -f "$D/src/man/examples/Dockerfile" "$D/src"
	on 1 podman save ringfs:local >image
	for machine in 2 3 4; do on $machine podman load <image; done
	for key in right wrong; do src/built/ringfs-static keygen $key; done
	publish 1 2 3
	play 3 wrong
	eventually on 3 test -e /var/lib/ringfs/identity
	for machine in 2 1 3; do play $machine right; done
	eventually on 1 grep -x 'voters 3' /srv/ring/status/quorum
	eventually on 1 touch /srv/ring/keys/k
	machines_have_key 1 2 3
}

damage_log() { # MACHINE
	on "$1" podman stop ringfs-pod-ringfs
	on "$1" sh -c 'for f in /var/lib/ringfs/wal/*.seg; do echo damage 1<>"$f"; done'
	on "$1" podman start ringfs-pod-ringfs
}

find_creator() {
	for machine in 1 2 3; do
		! on $machine grep -qx 'format 1' /var/lib/ringfs/identity || echo $machine
	done
}

# A repaired node counts as one that has joined, so leave the creator for the next step.
daemonset_repairs() {
	damaged=$(($(find_creator) % 3 + 1))
	damage_log $damaged
	machines_have_key $damaged
	on $damaged grep last_repair /srv/ring/status/json
	damage_log $damaged
	eventually on $damaged test -e /var/lib/ringfs/paused
	on $damaged podman exec ringfs-pod-ringfs ringfs repair --state /var/lib/ringfs
	on $damaged rm /var/lib/ringfs/paused
	machines_have_key $damaged
	eventually on $damaged grep -x 'tolerates 1' /srv/ring/status/quorum
}

daemonset_replaces() {
	creator=$(find_creator)
	on "$creator" podman pod rm -af
	mapfile -t rest < <(seq 4 | grep -vx "$creator")
	publish "${rest[@]}"
	play 4 right
	machines_have_key "${rest[@]}"
}

daemonset_keeps_key() {
	play 4 wrong
	machines_have_key 4
	for machine in 1 2 3 4; do on $machine podman pod rm -af; done
}

test_daemonset() {
	for machine in 1 2 3 4; do boot $machine; done
	step "daemonset.yml: three pods form one ring, after a Secret is corrected" daemonset_starts
	step "daemonset.yml: a pod repairs its log once, and pauses the second time" daemonset_repairs
	step "daemonset.yml: a machine replaces the one that created the ring" daemonset_replaces
	step "daemonset.yml: a member keeps its own key file" daemonset_keeps_key
}

# ---- The manual ----

advice() { # PATTERN: prints the options in the manual that start with it
	grep -om1 -e "${1}[^\`]*" /opt/man/ringfs-containers.7.md
}

inside() { on 8 podman exec "$1" sh -ec "$2"; }

start_application() { # NAME OPTIONS
	on 8 sh -c "podman run -d --name $1 --network none $2 --entrypoint sleep ringfs:local 1d"
}

start_daemon() {
	on 8 sh -c "podman run -d --name daemon --hostname daemon --network none \
		$(advice '--device ') $(advice '-v /srv:/srv:rshared') $(advice '--pid ') \
		$(advice '-v /run/ringfs') -v state:/var/lib/ringfs \
		ringfs:local mount -f --allow-other --bind 127.0.0.1:7400 /srv/ring"
	eventually on 8 grep -x ready /srv/ring/status/state
}

early_container_gets_mount() {
	on 8 podman build -t ringfs:local -f "$D/src/man/examples/Dockerfile" "$D/src"
	on 8 mkdir /srv/ring
	start_application early "$(advice '-v /srv:/srv:rslave')"
	start_application wrong '-v /srv/ring:/srv/ring'
	on 8 "$D/src/built/ringfs-static" mount --allow-other \
		--state /var/lib/ringfs --bind 127.0.0.1:7400 /srv/ring
	inside early 'touch /srv/ring/keys/k'
	on 8 rm /srv/ring/owned/k
	inside wrong '[ ! -e /srv/ring/keys ]'
	on 8 "$D/src/built/ringfs-static" umount /srv/ring
}

# systemd-socket-activate stands in for ringfs-holder.socket.
daemon_sees_producers() {
	on 8 systemd-socket-activate --seqpacket --listen /run/ringfs/holder \
		bash -c "exec -a ringfs-holder $D/src/built/ringfs-static <&3 3<&-" &
	eventually on 8 test -S /run/ringfs/holder
	start_daemon
	inside early 'cd /srv/ring; touch keys/k submit/whole
		! sh -c "exec >submit/half; echo half; kill -9 \$\$"'
	eventually on 8 test -e /srv/ring/recover/whole -a ! -e /srv/ring/keys/half
}

# A bind mount of the mount itself works only as long as that is never replaced.
mount_outlives_container() {
	start_application late '-v /srv/ring:/srv/ring'
	for signal in KILL TERM; do
		on 8 sh -ec "podman kill -s $signal daemon; podman wait daemon; podman rm daemon"
		start_daemon
		for name in early late; do
			inside $name "ls /srv/ring/keys/whole; touch /srv/ring/keys/$name-$signal"
		done
	done
	on 8 podman rm -af -t 0
}

test_manual() {
	boot 8
	step "manual: with rslave, a container may start before the mount" early_container_gets_mount
	step "manual: a daemon in a container notices a killed producer in another" daemon_sees_producers
	step "manual: with ringfs-holder outside, the mount outlives the container" mount_outlives_container
}

enter_root || exit
ip link set lo up
ip link add br0 up type bridge
ip address add 10.7.0.254/24 dev br0
echo 'nameserver 10.7.0.254' >/etc/resolv.conf
dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ \
	--addn-hosts="$D/endpoints" 2>/dev/null &
DNSMASQ=$!
configure_podman
step "the sources of the image are ready" prepare_sources
(($#)) || set -- compose daemonset manual
for name; do "test_$name"; done
