# SPDX-License-Identifier: MIT
# The trials of run.bash. Each ends at the first command that fails. All but the first
# two need a ring of three with the new package; all but the first and last leave one.
# shellcheck shell=bash disable=SC2016,SC2034 # for the guests' shells, and run.bash

TRIALS=(upgrade install queue suspend reload oom reboot repair power control)

has_voters() { # GUEST
	on "$1" 'ringfs status; grep -qx "voters 3" /srv/ring/status/quorum'
}

await_ring() {
	local guest
	for guest in "${GUESTS[@]}"; do within 600 has_voters "$guest"; done
}

install_package() { # FILE
	local guest
	for guest in "${GUESTS[@]}"; do
		on "$guest" 'cat >ringfs.deb' <"$1"
		on "$guest" 'install /dev/stdin /usr/local/bin/job
			install -m 666 /dev/null /var/tmp/jobs.new
			mv -n /var/tmp/jobs.new /var/tmp/jobs' <"$HERE/job"
	done
	on_all 'apt-get -qy install --reinstall ./ringfs.deb' # both may have one version
}

# As the guide says. Emulated machines pause for longer than the default lease.
make_ring() {
	[ "$ACCEL" = kvm ] || on_all 'printf "%s\n" "lease = 20s" "preset = wan" \
		"op-timeout = 20s" >>/etc/ringfs.conf'
	on n1 'systemctl enable --now ringfs'
	for guest in n2 n3; do
		on $guest 'scp n1:/var/lib/ringfs/key /var/lib/ringfs/
			echo "join = n1:7400" >>/etc/ringfs.conf
			systemctl enable --now ringfs'
	done
	await_ring
	on_all sync
}

has_lines() { # GUEST N PATTERN: in the notes of its jobs
	[ "$(on "$1" "grep -c '$3' /var/tmp/jobs")" = "$2" ]
}

# Give n3 workers for the queue `job`, which may fail once, and begin these jobs.
begin_jobs() { # KEY...
	on n3 "rm -f /srv/ring/model/go; : >/var/tmp/jobs
		ringfs queue job attempts=1
		systemctl enable --now ringfs-queue@job
		ringfs submit -Q job $*"
	within 120 has_lines n3 $# ^began
}

finish_jobs() { # KEY...: they must succeed
	on n1 "echo >/srv/ring/model/go; timeout 300 ringfs wait -Q job $*"
}

begin_unit() { # GUEST ARGUMENTS: of a subcommand that runs one job
	on "$1" "systemd-run --unit subcommand --remain-after-exit -E RINGFS ringfs $2"
	within 120 has_lines "$1" 1 ^began
}

unit_succeeds() { # GUEST KEY: and its job has run once, without a stop
	within 120 on "$1" '[ "$(systemctl show -P SubState subcommand)" = exited ]'
	on "$1" "printf '%s $2\n' began ended | diff - /var/tmp/jobs"
}

trial_upgrade() { # the former release's package is upgraded under running jobs, a once and a lead
	local guest pids='systemctl show -P MainPID ringfs ringfs-work@job'
	new_guests
	install_package "$OLD"
	make_ring
	on n3 'mkdir /etc/systemd/system/ringfs-work@job.service.d
		printf "[Service]\nEnvironment=\"OPTIONS=-Q job -j2\"\n" \
			>/etc/systemd/system/ringfs-work@job.service.d/queue.conf
		systemctl daemon-reload
		systemctl start ringfs-work@job
		ringfs submit -Q job old1 old2'
	within 120 has_lines n3 2 ^began
	on n3 "$pids >pids"
	begin_unit n1 'lead web -- env RINGFS_KEY=web job'
	begin_unit n2 'once migrate -- job'
	install_package "$NEW"
	for guest in "${GUESTS[@]}"; do
		on "$guest" '[ "$(systemctl show -P NeedDaemonReload ringfs)" = no ]
			[ "/proc/$(cat /var/lib/ringfs/lock)/exe" -ef /usr/bin/ringfs ]'
	done
	await_ring
	within 120 on n1 '! ringfs status | grep level_reason'
	finish_jobs old1 old2
	on n3 "$pids | cmp - pids"
	has_lines n3 2 ^began
	unit_succeeds n1 web
	unit_succeeds n2 migrate
	on n3 'timeout 300 ringfs once migrate -- false'
}

trial_install() { # three new machines become a ring by the lines of the guide
	new_guests
	install_package "$NEW"
	on n1 'getent passwd ringfs; /usr/lib/ringfs/ringfs-static version'
	make_ring
}

trial_queue() { # one command gives a queue four slots, and a user that is not root
	begin_jobs a b c d
	on n3 '[ "$(ps -o user= -C job | sort -u)" = ringfs ]'
	finish_jobs a b c d
	on n3 'unit=ringfs-work@job; dir=/run/systemd/system/$unit.service.d
		mkdir $dir
		printf "[Service]\nEnvironment=OPTIONS=-Q mail -j4\n" >$dir/unquoted.conf
		systemctl daemon-reload
		if systemctl start $unit; then exit 1; fi
		systemctl stop $unit
		rm -r $dir'
	within 60 on n3 'journalctl -p err | grep "lacks its queue"'
	on n3 'systemctl start ringfs-queue@missing || systemctl stop ringfs-queue@missing'
	within 60 on n3 'journalctl -p err | grep "work: .*missing"'
}

# SNAPSHOT_FREEZE freezes all processes as a suspend does; the close thaws them.
trial_suspend() { # idle workers do not prevent a suspend; without the hook they do
	local hook=/usr/lib/systemd/system-sleep/ringfs
	local freeze="perl -e 'open F, q(</dev/snapshot) or die; exit !ioctl F, 0x3301, 0'"
	on n3 "ringfs queue job attempts=1; ringfs queue byhand attempts=1
		systemctl enable --now ringfs-queue@job
		setsid ringfs work -Q byhand -- job </dev/null >/dev/null 2>&1 &
		echo 5000 >/sys/power/pm_freeze_timeout
		ringfs submit -Q byhand quick-first
		timeout 120 ringfs wait -Q byhand quick-first
		if $freeze; then echo 'frozen without the hook'; exit 1; fi
		$hook pre suspend
		status=0
		$freeze || status=1
		$hook post suspend
		exit \$status"
	await_ring
	on n1 'ringfs submit -Q job quick-woken; timeout 120 ringfs wait -Q job quick-woken'
	on n1 'ringfs submit -Q byhand quick; timeout 120 ringfs wait -Q byhand quick'
	on n3 '[ -z "$(find /sys/fs/cgroup -name ringfs-sleep)" ]'
}

trial_reload() { # a reload names what it has not applied; verbs say that the service is stopped
	on n2 'echo "weight = 50" >>/etc/ringfs.conf
		systemctl reload ringfs
		systemctl show -P StatusText ringfs | grep "not applied.*: weight"
		systemctl stop ringfs
		ringfs members 2>&1 | grep "systemctl start ringfs"
		systemctl start ringfs'
	await_ring
}

trial_oom() { # a job that takes all memory fails alone
	local pids='systemctl show -P MainPID ringfs ringfs-queue@job'
	begin_jobs neighbour
	on n3 "$pids >pids"
	on n1 'ringfs submit -Q job hog' # n3 answers no ssh while it thrashes
	within 300 on n1 'test -e /srv/ring/queues/job/parked/hog'
	within 300 on n3 "dmesg | grep 'Killed process.*tail'; $pids | cmp - pids"
	finish_jobs neighbour
	has_lines n3 1 '^began neighbour'
}

# A job that was killed, or whose attempt has counted, would be parked.
reboot_under_job() { # KEY GUEST...
	local guest began
	begin_jobs "$1"
	began=$SECONDS
	for guest in "${@:2}"; do on "$guest" 'systemctl reboot' & done
	await_off "${@:2}"
	echo "# the shutdown of ${*:2} took $((SECONDS - began)) s" >&3
	switch_on "${@:2}"
	await_ring
	has_lines n3 1 "^stopped $1"
	on n3 "journalctl -b -1 -u 'ringfs*' >last; grep 'given back' last; ! grep SIGKILL last"
	finish_jobs "$1"
}

trial_reboot() { # a reboot of one machine, or of all, stops a job and costs no attempt
	reboot_under_job one n3
	reboot_under_job all "${GUESTS[@]}"
}

# Harm a stopped node, and do what its journal says.
repair_after() { # GUEST SCRIPT
	on "$1" "systemctl stop ringfs; cd /var/lib/ringfs; $2"
	on "$1" 'if systemctl start ringfs; then exit 1; fi
		journalctl --sync
		journalctl -p err -o cat -n 5 -t ringfs | sed -n "s/.*; run: //p" | tail -n 1 >advice
		grep "^ringfs repair" advice'
	within 120 on "$1" 'sh advice'
	on "$1" 'systemctl start ringfs'
	await_ring
	on "$1" '[ "$(cat /srv/ring/keys/precious)" = note ]'
}

trial_repair() { # after each kind of damage, the journal's advice loses nothing
	on n3 'systemctl stop ringfs; cp -a /var/lib/ringfs saved; systemctl start ringfs'
	await_ring
	on n1 'echo note >/srv/ring/submit/precious'
	repair_after n3 'cp ~/saved/wal/*.seg wal/'
	repair_after n1 'echo damage | dd of="$(ls wal/*.seg | head -n 1)" bs=1 seek=4200 conv=notrunc'
	repair_after n2 ': >store/keys.db'
	repair_after n2 'rm identity'
	on n1 'systemctl stop ringfs; rm -r /var/lib/ringfs
		if systemctl start ringfs; then exit 1; fi
		journalctl --sync
		journalctl -p err -n 5 | grep "was a member of a cluster"
		scp n2:/var/lib/ringfs/key /var/lib/ringfs/
		echo "join = n2:7400" >>/etc/ringfs.conf
		systemctl start ringfs || true'
	within 300 on n1 '[ "$(cat /srv/ring/keys/precious)" = note ]'
	on n1 'for name in $(ls /srv/ring/peers | grep "~"); do ringfs forget "$name"; done'
	await_ring
}

has_acknowledged() {
	(($(wc -l <"$D/acknowledged") >= 60))
}

# Cut the power of all while each submits keys. $D/acknowledged gets the keys whose
# submission has succeeded.
cut_under_load() { # QUEUE
	local guest pids=()
	on n1 "ringfs queue $1 attempts=1"
	on_all sync
	: >"$D/acknowledged"
	for guest in "${GUESTS[@]}"; do
		on "$guest" "for i in \$(seq 100000); do
			if ringfs submit -Q $1 $guest-\$i; then echo $guest-\$i; fi
		done" </dev/null >>"$D/acknowledged" &
		pids+=($!)
	done
	within 300 has_acknowledged
	cut_power
	wait "${pids[@]}" || true
	switch_on "${GUESTS[@]}"
}

has_all_acknowledged() { # QUEUE
	on n1 "ls /srv/ring/queues/$1/keys" >"$D/kept" || return
	[ -z "$(comm -23 <(sort "$D/acknowledged") <(sort "$D/kept"))" ]
}

trial_power() { # a power failure of all machines loses nothing that was acknowledged
	cut_under_load power
	await_ring
	has_all_acknowledged power
	echo "# all $(wc -l <"$D/acknowledged") acknowledged keys are there" >&3
}

has_refused() { # GUEST
	on "$1" 'journalctl -b -u ringfs | grep "run: ringfs repair"'
}

has_outcome() {
	has_refused n1 || has_refused n2 || has_refused n3 || has_voters n1
}

trial_control() { # with daemons that do not flush, the same power failure does harm
	on_all 'mkdir -p /run/systemd/system/ringfs.service.d
		printf "[Service]\nEnvironment=LD_PRELOAD=libeatmydata.so\n" \
			>/run/systemd/system/ringfs.service.d/no-flush.conf
		systemctl daemon-reload
		systemctl restart ringfs'
	await_ring
	cut_under_load control
	within 600 has_outcome
	if has_voters n1 && has_all_acknowledged control; then return 1; fi
}
