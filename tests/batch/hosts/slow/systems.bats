# SPDX-License-Identifier: MIT
# The static program on hosts with bare Debian systems, and in a real Slurm. The
# systems are made by mmdebstrap, unless DEBIAN_12 and DEBIAN_13 name such folders.
load ../../../helper
load ../../../hosts
load ../../../lib/logins
load ../../../lib/debian
load ../jobs

setup_file() {
	local packages=openssh-server,fuse3,procps
	need root mmdebstrap "$RINGFS_BIN-static"
	[ -n "${DEBIAN_12-}" ] || bootstrap 12 "${DEBIAN_12:=$BATS_FILE_TMPDIR/12}" $packages
	[ -n "${DEBIAN_13-}" ] || bootstrap 13 "${DEBIAN_13:=$BATS_FILE_TMPDIR/13}" \
		$packages,slurmd,slurmctld,slurm-client
	export DEBIAN_12 DEBIAN_13
}

# All programs and libraries of a Debian are in its /usr.
debian_logins() { # N RELEASE...: of the first hosts
	local k=0 release root RINGFS_BIN=$RINGFS_BIN-static
	for release in "${@:2}"; do
		root=DEBIAN_$release
		BEFORE_SSHD[k += 1]="for f in etc/{alternatives,ld.so.cache} usr; do
			mount -c --bind /run/system/\$f /\$f; done; hash -r"
		SYSTEM[k]=${!root}
	done
	logins "$1"
}

@test "hosts with Debian 12 and 13, which lack our libraries, share a batch and a ring" {
	debian_logins 3 12 13 13
	[ "$(as_ann ssh n1 grep -h ^VERSION_ID /usr/lib/os-release)" = 'VERSION_ID="12"' ]
	[ "$(as_ann ssh n2 grep -h ^VERSION_ID /usr/lib/os-release)" = 'VERSION_ID="13"' ]
	run -1 as_ann ssh n1 'ls /usr/lib/*/ | grep libuv'
	make_job 1
	seq 12 >items
	start_as_ann items out ringfs map -S n1,n2,n3 -j1 -k -- ./job
	local job=$! k
	for k in 1 2 3; do wait_for 60 works_on $k; done
	rm hold
	wait $job
	results 12 | cmp - out
	[ ! -s out.err ]
	[ "$(as_ann ringfs up n1 n2 n3 | grep -c ' voter ')" = 3 ]
	as_ann ringfs down --remove n1 n2 n3
	are_bare 1 2 3
}

start_slurm() { # its controller is on the caller's host
	local k
	head -c 128 /dev/urandom | install -m 600 /dev/stdin ../etc/munge.key
	echo CgroupPlugin=disabled >../etc/cgroup.conf
	printf '%s\n' ClusterName=test SlurmctldHost=n4 StateSaveLocation=/run/state \
		SlurmdSpoolDir=/run/spool SlurmctldLogFile=/mnt/log/slurmctld \
		SlurmdLogFile=/mnt/log/slurmd.%n ProctrackType=proctrack/linuxproc \
		SlurmdTimeout=20 ReturnToService=2 MailProg=/bin/true 'NodeName=n[1-3] CPUs=1' \
		'PartitionName=all Nodes=ALL Default=YES' >../etc/slurm.conf
	for k in 4 1 2 3; do
		root_on $k sh -c 'mkdir /run/munge /run/state /run/spool && munged --force \
			--key-file /mnt/etc/munge.key --log-file /run/munge/log --seed-file /run/munge/seed'
		root_on $k env SLURM_CONF=/mnt/etc/slurm.conf "$( ((k == 4)) && echo slurmctld || echo slurmd)"
	done
	wait_for 60 as_ann sh -c '[ "$(SLURM_CONF=/mnt/etc/slurm.conf sinfo -h -t idle -o %D)" = 3 ]'
}

@test "the recipe for Slurm prints the serial result, although a node of the job loses power" {
	debian_logins 3 13 13 13 13
	start_slurm
	make_slurm_recipe
	: >hold
	start_as_ann /dev/null out env SLURM_CONF=/mnt/etc/slurm.conf sbatch --wait -o job.err recipe
	local job=$! k
	for k in 1 2 3; do wait_for 60 works_on $k; done
	power_off 3
	rm hold
	wait $job
	cmp serial all.txt
	are_bare 1 2
}
