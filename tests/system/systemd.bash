#!/bin/bash
# SPDX-License-Identifier: MIT
# `make check-systemd`: the recommended setup of ringfs-operating(7) and the service of
# ringfs-programming(7), exactly as they are printed, through crashes, deploys, a reboot, the
# loss of a disk, a damaged log, and the manual's procedure for restoring a backup.
# Three containers boot systemd from this machine's /usr, overlaid by `make install`.
# Needs root and systemd-container.
# shellcheck disable=SC2016 # the containers expand their commands
set -eEu
cd "$(dirname "$0")/../.."
. tests/lib/cgroups.bash
if [ $$ != 1 ]; then
	D=$(mktemp -dt ringfs-systemd-XXXXXX)
	trap 'rmdir "$D"; remove_cgroups "${D##*/}"' EXIT
	D=$D unshare --net --pid --mount-proc --kill-child tests/system/systemd.bash
	exit
fi

NODES=(n1 n2 n3)
UNITS=etc/systemd/system
WORKER=ringfs-queue@ship
QUEUE=/srv/ring/queues/ship
TOP_WORKER=ringfs-work@ship
DROP_IN=$UNITS/$TOP_WORKER.service.d/override.conf
declare -A NSPAWN

block() { # PAGE TEXT: prints the first code block that follows TEXT
	awk -v text="$2" 'index($0, text) { on = 1 } on && /^```/ { if (n++) exit; next } n' "man/$1.md" |
		grep .
}

on() { # NODE COMMANDS
	timeout 120 nsenter -t "$(pgrep -P "${NSPAWN[$1]}" -x systemd)" -m -u -i -n -p -r -w \
		env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin bash -ec "$2"
}

await() { # NODE COMMANDS
	local end=$((SECONDS + 90))
	until on "$@" >"$D/output" 2>&1; do
		if ((SECONDS > end)); then
			echo "not ok: $*"
			cat "$D/output"
			on "$1" 'journalctl --no-pager -n 40' || cat "$D/$1.log"
			exit 1
		fi
		sleep 0.3
	done
}

make_usr() {
	make -s install DESTDIR="$D/installed" prefix=/usr
	install -D /dev/stdin "$D/installed/usr/local/bin/ship" <<-'E'
		#!/bin/sh
		[ "$1" != hung ] || sleep infinity
		[ "$1" != long ] || exec long-job
		[ "$1" != outage ] || [ -e /jobs/repaired ] || exit 1
		cat >"/srv/ring/model/shipped-$1"
	E
	# All machines share /jobs, so the lock there shows whether two runs overlap.
	install /dev/stdin "$D/installed/usr/local/bin/long-job" <<-'E'
		#!/bin/sh
		exec >>/jobs/trace 9>>/jobs/lock
		flock -n 9 || echo overlap
		trap 'sleep 1; echo saved >"$RINGFS_NOTE" && echo stopped; exit 1' TERM
		echo "started after $RINGFS_ATTEMPTS failures"
		sleep infinity &
		wait
	E
	install /dev/stdin "$D/installed/usr/local/bin/primary" <<-'E'
		#!/bin/sh
		exec >>/jobs/leaders 9>>/jobs/leader-lock
		flock -n 9 || echo overlap
		echo "term $RINGFS_TERM"
		exec sleep infinity
	E
	mount --mkdir -t overlay -o "lowerdir=$D/installed/usr:/usr" none "$D/usr"
}

make_root() { # NODE
	local root=$D/$1 name
	mkdir -p "$root"/{usr,mnt,srv,root,var/{backups,lib/ringfs},"${DROP_IN%/*}"}
	for name in bin sbin lib lib64; do ln -s "usr/$name" "$root/$name"; done
	cp /etc/os-release "$root/etc"
	printf '%s\n' root:x:0:0::/root:/bin/sh ringfs:x:900:900::/:/bin/false >"$root/etc/passwd"
	printf '%s\n' root:x:0: ringfs:x:900: >"$root/etc/group"
	printf '10.7.0.%s\n' '1 n1' '2 n2' '3 n3' >"$root/etc/hosts"
	systemd-id128 new >"$root/etc/machine-id"
	# With version 1 of cgroups, systemd may miss the end of a service.
	printf '%s\n' '[Manager]' DefaultTimeoutStopSec=5 >"$root/etc/systemd/system.conf"
	for name in ldconfig dbus console-getty systemd-{firstboot,hwdb-update,logind,binfmt,sysctl}; do
		ln -s /dev/null "$root/$UNITS/$name.service"
	done
	cp "$D/key" "$root/root"
	block ringfs-operating.7 '`/etc/ringfs.conf`' >"$root/etc/ringfs.conf"
	block ringfs-operating.7 'systemctl edit' >"$root/$DROP_IN"
	block ringfs-programming.7 'file: app-config.service' >"$root/$UNITS/app-config.service"
	cat >"$root/$UNITS/app.service" <<-'E'
		[Service]
		ExecStartPre=sh -c 'while [ -e /run/slow ]; do sleep 0.1; done'
		ExecStart=sleep infinity
		ExecReload=sh -c 'cat /srv/ring/model/app.conf >>/run/reloads'
		ExecReload=sh -c 'while [ -e /run/busy ]; do sleep 0.1; done'
		[Install]
		WantedBy=multi-user.target
	E
	# The path unit that earlier manuals recommend, with the dependencies of ringfs-tree(5).
	printf '%s\n' '[Unit]' DefaultDependencies=no {After,BindsTo}=ringfs.service \
		'[Path]' PathChanged=/srv/ring/model/app.conf Unit=app-reload.service \
		'[Install]' WantedBy=ringfs.service >"$root/$UNITS/app.path"
	printf '%s\n' '[Unit]' StartLimitIntervalSec=0 '[Service]' \
		'ExecStart=cp /srv/ring/model/app.conf /run' >"$root/$UNITS/app-reload.service"
}

make_network() { # NODE
	ip netns add "$1"
	ip link add "$1" up master br0 type veth peer eth0 netns "$1"
	ip -n "$1" address add "10.7.0.${1#n}/24" dev eth0
	ip -n "$1" link set eth0 up
	ip -n "$1" link set lo up
}

boot() { # NODE
	exec_in_cgroup "${D##*/}/$1-$SECONDS" \
		systemd-nspawn --register=no --keep-unit -q -D "$D/$1" -M "$1" --boot \
		--bind-ro="$D/usr:/usr" --bind=/dev/fuse --bind="$D/jobs:/jobs" --resolv-conf=off \
		--network-namespace-path="/run/netns/$1" </dev/null >"$D/$1.log" 2>&1 &
	NSPAWN[$1]=$!
	await "$1" 'systemctl is-active multi-user.target'
}

halt() { # NODE
	kill "${NSPAWN[$1]}"
	wait "${NSPAWN[$1]}"
}

# The monitoring check passes, and on n1 the worker and both watchers of app.conf work.
check() { # NAME
	await n1 "$MONITOR"
	await n1 'systemctl show -P SubState app.path | grep -x waiting'
	on n1 "echo $1 | tee $QUEUE/submit/$1 >/srv/ring/model/app.conf"
	await n1 "grep -x $1 /srv/ring/model/shipped-$1; grep -x $1 /run/app.conf
		grep -x $1 /run/reloads; [ ! -e $QUEUE/keys/$1 ]"
	echo "ok $1"
}

# The second change arrives while app is still busy with the first.
check_change_during_reload() {
	on n1 'systemctl enable --now app app-config; touch /run/busy; echo first >/srv/ring/model/app.conf'
	await n1 'systemctl show -P ExecReload app | grep "/run/busy.*pid=[1-9]"'
	on n1 'echo second >/srv/ring/model/app.conf; rm /run/busy'
	await n1 'grep -x second /run/reloads'
	echo 'ok change during a reload'
}

# The change arrives while app starts. Three new sleeps prove a whole turn of the loop.
check_change_during_start() {
	on n1 'touch /run/slow; systemctl restart --no-block app'
	await n1 'systemctl show -P SubState app | grep -x start-pre'
	on n1 'echo third >/srv/ring/model/app.conf'
	await n1 'pgrep -x sleep -P "$(systemctl show -P MainPID app-config)" >>/run/turns
		[ "$(sort -u /run/turns | wc -l)" -ge 3 ]'
	on n1 'rm /run/slow'
	await n1 'grep -x third /run/reloads'
	echo 'ok change during a start'
}

# Wait until the long job has started COUNT times, and compare all that it has logged.
trace_is() { # COUNT LINE...
	await n1 "[ \$(grep -c started /jobs/trace) -ge $1 ]"
	printf '%s\n' "${@:2}" | diff - "$D/jobs/trace"
}

end_long_job() { # OPTION...
	on n1 "ringfs cancel -m /srv/ring $* long; ringfs finish -m /srv/ring --force $* long"
	: >"$D/jobs/trace"
}

# A job that outlasts TimeoutStopSec= saves a checkpoint, and starts again without a failure.
check_deploy() { # UNIT OPTION...
	local start='started after 0 failures'
	on n1 "systemctl start $1; ringfs submit -m /srv/ring ${*:2} long"
	trace_is 1 "$start"
	on n1 "systemctl restart $1"
	trace_is 2 "$start" stopped "$start"
	end_long_job "${@:2}"
	echo "ok deploy of $1"
}

start_shop() { # DEPENDENCY KEY: it claims the key only at its first start
	on n1 "systemd-run -q --collect --unit shop -p $1=ringfs.service -p After=ringfs.service \
		sh -c 'mkdir /run/$2 && exec flock -n /srv/ring/keys/$2 sleep infinity; sleep infinity'"
	await n1 "[ -e /srv/ring/owned/$2 ]"
}

# If systemd misses the end of the daemon's children (see make_root), it waits for the stop
# timeout, which must then be shorter than the lease.
crash_daemon() {
	local pid dir=/run/systemd/system/ringfs.service.d
	pid=$(on n1 'systemctl show -P MainPID ringfs')
	on n1 "mkdir $dir; printf '%s\n' [Service] TimeoutStopSec=200ms >$dir/stop.conf
		systemctl daemon-reload; kill -KILL $pid"
	await n1 "systemctl show -P MainPID ringfs | grep -vx -e 0 -e $pid; systemctl is-active ringfs"
	on n1 "rm -r $dir; systemctl daemon-reload"
}

# An application keeps its locked order through a crash and a restart of the daemon. If
# systemd restarts the application too, a worker gets the order.
check_locks() {
	on n1 "systemctl start $TOP_WORKER"
	start_shop Wants kept
	crash_daemon
	on n1 '[ -e /srv/ring/owned/kept ]; systemctl restart ringfs'
	on n1 '[ -e /srv/ring/owned/kept ]; [ ! -e /srv/ring/model/shipped-kept ]; systemctl stop shop'
	await n1 '[ -e /srv/ring/model/shipped-kept ]'
	start_shop Requires crashed
	crash_daemon
	await n1 '[ -e /srv/ring/model/shipped-crashed ]'
	on n1 '! systemctl is-active shop || systemctl stop shop'
	start_shop Requires restarted
	on n1 'systemctl restart ringfs'
	await n1 '[ -e /srv/ring/model/shipped-restarted ]'
	on n1 "systemctl stop shop $TOP_WORKER"
	check locks
}

# Move the state of n1 to a disk with nofail, which appears when /run/plugged does.
add_late_disk() {
	mv "$D/n1/var/lib/ringfs" "$D/n1/disk"
	echo '/disk /var/lib/ringfs none bind,nofail,x-systemd.requires=disk.service' >"$D/n1/etc/fstab"
	printf '%s\n' '[Unit]' DefaultDependencies=no '[Service]' Type=oneshot RemainAfterExit=yes \
		'ExecStart=sh -c "until [ -e /run/plugged ]; do sleep 0.2; done"' >"$D/n1/$UNITS/disk.service"
}

# With this ttl, the leader's command would outlive its daemon for the whole restore.
enable_candidate() { # NODE
	on "$1" "mkdir /$UNITS/ringfs-lead@primary.service.d
		printf '%s\n' [Service] Environment=OPTIONS=--ttl=1h \
			>/$UNITS/ringfs-lead@primary.service.d/ttl.conf
		systemctl enable --now ringfs-lead@primary"
	await "$1" 'grep term /jobs/leaders'
}

# The job that was running at the backup starts again, and the queue that was created after it
# is gone. The new leader's command does not overlap the old one.
check_restore() { # NAME COMMANDS: these run on each machine when its state is gone
	local node policy restore status=0 start='started after 0 failures'
	policy=$(on n1 "cd $QUEUE; getfattr -n user.ring .")
	on n1 "touch $QUEUE/submit/long"
	trace_is 1 "$start"
	on n1 "$(block ringfs-operating.7 '/etc/cron.hourly'); mkdir /srv/ring/queues/later"
	on n1 "mv /var/backups/ringfs.?? /var/backups/ringfs.restore
		$(block ringfs-recovery.7 'Choose one of those')"
	end_long_job -Q ship
	for node in "${NODES[@]}"; do
		on "$node" "$(block ringfs-recovery.7 'Stop the old cluster'); $2"
	done
	truncate -s 0 "$D"/jobs/{trace,leaders}
	restore=$(block ringfs-recovery.7 'On the chosen machine')
	# Without the other machines it fails, and can be run again.
	on n1 "$restore" || status=$?
	[ $status = 75 ]
	for node in n2 n3; do on "$node" "$(block ringfs-recovery.7 'Start all other')"; done
	on n1 "$restore"
	for node in "${NODES[@]}"; do on "$node" "$(block ringfs-recovery.7 'Finally, start')"; done
	await n1 'grep term /jobs/leaders'
	on n1 '! grep overlap /jobs/leaders'
	for node in "${NODES[@]}"; do
		await "$node" "$MONITOR; cd /srv/ring; grep -x 'voters 3' status/quorum
			grep -x hello model/shipped-first-job; systemctl is-active $WORKER"
	done
	on n1 '[ ! -e /srv/ring/queues/later ]'
	[ "$(on n3 "cd $QUEUE; getfattr -n user.ring .")" = "$policy" ]
	trace_is 1 "$start"
	end_long_job -Q ship
	check "$1"
}

# n1 waits for a quorum, and then repairs itself within one start, and keeps its mount.
# A second damage stops the service until the journal's advice is followed.
check_repair() {
	local damage='systemctl stop ringfs; for f in /var/lib/ringfs/wal/*.seg; do echo damage 1<>"$f"; done'
	local waits='systemctl show -P StatusText ringfs | grep "waiting to repair.*no quorum"'
	on n2 'systemctl stop ringfs'
	on n1 "mount --bind /srv/ring /mnt; $damage; systemctl start --no-block ringfs"
	await n1 "$waits; ringfs status -m /srv/ring 2>&1 | grep 'waiting to repair'"
	on n1 'systemctl stop ringfs; [ "$(systemctl show -P Result ringfs)" = success ]'
	on n1 "systemctl start --no-block ringfs $WORKER"
	await n1 "$waits"
	on n2 'systemctl start ringfs'
	check automatic-repair
	on n1 'ringfs status -m /srv/ring | grep ^last_repair; ls /mnt/keys; umount /mnt
		[ "$(systemctl show -P NRestarts ringfs)" = 0 ]; systemctl reload ringfs'
	on n1 "$damage; ! systemctl start ringfs"
	await n1 'journalctl -p err -t ringfs | grep "less than a week"
		journalctl -p err -t ringfs | sed -n "s/.*; run: //p" | grep repair >/run/advice'
	# A plain start could join an automatic one that began without a daemon.
	on n1 "sh /run/advice; systemctl start ringfs; systemctl restart $WORKER"
	check manual-repair
}

trap 'echo "not ok: lines ${BASH_LINENO[*]} $LINENO"; on n1 "journalctl -o short-precise -n 40"' ERR
mount -t tmpfs none /run
mount -t tmpfs none "$D"
ip link add br0 up type bridge
mkdir -m 777 "$D/jobs"
make_usr
"$D/usr/bin/ringfs" keygen "$D/key"
MONITOR=$(block ringfs-operating.7 'monitoring system')
for node in "${NODES[@]}"; do
	make_root "$node"
	make_network "$node"
	boot "$node"
done
INSTALL=$(block ringfs-operating.7 'ringfs keygen')
for node in n1 n2; do on "$node" "cd /root; $INSTALL"; done
# As in an image, the services of n3 first start at its next boot.
on n3 "cd /root; ${INSTALL/ --now --no-block/}; ! systemctl is-active ringfs"
halt n3
boot n3
for node in "${NODES[@]}"; do await "$node" "$MONITOR; systemctl is-active $WORKER"; done
POLICY=$(block ringfs-operating.7 "set the queue's")
on n1 "$POLICY"
on n1 "$(block ringfs-operating.7 'first job')"
await n1 "grep -x hello /srv/ring/model/shipped-first-job; [ -e $QUEUE/done/first-job ]"
echo 'ok first job'

for node in n2 n3; do on "$node" "systemctl stop $WORKER"; done
check_change_during_reload
check_change_during_start
on n1 'systemctl enable --now app.path; mount --bind /srv/ring /mnt'
check setup
check_locks

on n1 'systemd-run -q -p DynamicUser=yes -p ReadWritePaths=/srv/ring -p SupplementaryGroups=ringfs \
	sh -c "echo note >/srv/ring/queues/ship/submit/dynamic"'
await n1 'grep note /srv/ring/model/shipped-dynamic'
echo 'ok DynamicUser'

on n1 "ringfs queue ship attempts=2 timeout=1s; touch $QUEUE/submit/hung"
await n1 "getfattr -n user.ring.cause $QUEUE/parked/hung | grep timeout; ! $MONITOR"
on n1 "rm $QUEUE/parked/hung; $POLICY"
check time-limit

# With shorter times, a job becomes overdue, and survives more failures than by default.
on n1 "ringfs queue ship backoff=1s..1s max_age=1s; touch $QUEUE/submit/outage"
await n1 "[ \$(getfattr --only-values -n user.ring.attempts $QUEUE/keys/outage) -gt 5 ]"
await n1 "$MONITOR --ignore keys_stuck --ignore keys_overdue; ! $MONITOR --ignore keys_stuck"
on n1 'touch /jobs/repaired'
await n1 'ls /srv/ring/model/shipped-outage'
on n1 "$POLICY"
check after-outage

check_deploy "$TOP_WORKER"
on n1 'mkdir /etc/ringfs.d'
block ringfs-operating.7 '/etc/ringfs.d/Q.conf' | sed s/send-mail.*/ship/ >"$D/n1/etc/ringfs.d/q.conf"
check_deploy ringfs-queue@q -Q q
on n1 "systemctl stop $TOP_WORKER ringfs-queue@q"

# A restart of the daemon stops the job before it starts again, on any machine.
on n1 "touch $QUEUE/submit/long"
trace_is 1 'started after 0 failures'
on n2 "systemctl start $WORKER"
on n1 'systemctl restart ringfs'
trace_is 2 'started after 0 failures' stopped 'started after 0 failures'
end_long_job -Q ship
on n2 "systemctl stop $WORKER"
check restart
# Neither the time since that change nor the restart of the daemon has caused another reload.
on n1 '[ "$(grep -cx after-outage /run/reloads)" = 1 ]'

on n1 'systemctl kill -s KILL ringfs'
await n1 '[ "$(systemctl show -P NRestarts ringfs)" = 1 ]'
check crash

on n1 '! systemctl restart ringfs-holder.service ringfs.service'
on n1 'ls /mnt/keys'
check needrestart

on n1 'systemctl reload ringfs'
check reload

on n1 'touch /srv/ring/keys/held
	inotifywait -m -e delete /srv/ring/owned >/run/seen 2>&1 &'
await n1 'grep established /run/seen'
on n1 "systemctl stop ringfs; ! $MONITOR"
await n1 'grep "DELETE held" /run/seen'
echo 'ok stop'

halt n1
add_late_disk
boot n1
on n1 'systemctl list-jobs | grep "ringfs.service *start *waiting"; touch /run/plugged'
check reboot

halt n2
rm -r "$D/n2/var/lib/ringfs"
mkdir -p "$D/n2/var/lib/ringfs/lost+found"
boot n2
await n2 "$MONITOR; grep -x 'voters 3' /srv/ring/status/quorum; grep reboot /srv/ring/model/shipped-reboot"
check new-disk

check_repair

on n3 "systemctl start $WORKER"
for node in n2 n3; do enable_candidate "$node"; done
check_restore restore true
check_restore restore-on-new-machines 'rm /var/lib/ringfs.member'

# The containers share this machine's /usr, whose policy may forbid stopping services.
sed 's|/usr/sbin/policy-rc.d|/run/no-policy|g' fs/packaging/debian/ringfs.prerm |
	on n1 'cd /srv/ring/keys; sh -s remove'
await n1 '! grep /srv/ring /proc/mounts && ! pgrep ringfs'
echo 'ok removal'
for node in "${NODES[@]}"; do halt "$node"; done
