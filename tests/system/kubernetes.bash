#!/bin/bash
# SPDX-License-Identifier: MIT
# Tests daemonset.yml and worker.yml of man/examples on a Kubernetes cluster.
# shellcheck disable=SC2016 # the shells in the pods expand these
set -u
cd "$(dirname "$0")/../.." || exit
. tests/compat/releases.bash

KUBE_CONTEXT=${1-} IMAGE=${2-} OLD_IMAGE=${3-}
if [ -z "$KUBE_CONTEXT" ] || [ -z "$IMAGE" ]; then
	cat >&2 <<-EOF
		Usage: make check-kubernetes KUBE_CONTEXT=NAME IMAGE=NAME [OLD_IMAGE=NAME]

		KUBE_CONTEXT  kubectl's context for a new throw-away cluster with at least three
		              schedulable machines. The check runs privileged pods on all of
		              them, and leaves its ring there. Delete the cluster afterwards.
		IMAGE         the image of man/examples/Dockerfile, with inotifywait added
		OLD_IMAGE     that of $(latest_release), to begin with an upgrade from its manifest
	EOF
	exit 64
fi
Q=/srv/ring/queues/ship
LOG=$(mktemp) || exit
trap 'rm -f "$LOG"' EXIT

kubectl() { command kubectl --context="$KUBE_CONTEXT" "$@"; }
system() { kubectl -n ringfs-check "$@"; }
user() { kubectl -n ringfs-check-user "$@"; }
as_root() { system exec ds/ringfs -- sh -ec "$1"; }
as_user() { user exec ds/watcher -- sh -ec "$1"; }
with_image() { sed "s|image: ringfs:local|image: $1|" "${@:2}"; } # IMAGE [FILE]
rolled_out() { "$1" rollout status --timeout 10m "$2"; }          # system|user OBJECT
prints() { [ "$("${@:2}")" = "$1" ]; }                            # TEXT COMMAND...

pods() { # system|user APP FIELD
	"$1" get pods -l "app=$2" -o "jsonpath={range .items[*]}{$3}{'\n'}{end}"
}

eventually() { # COMMAND...
	local end=$((SECONDS + 400)) # a container's restart can be delayed by 5 minutes
	until "$@"; do
		((SECONDS < end)) || return
		sleep 2
	done
}

step() { # SENTENCE FUNCTION
	(set -ex -o pipefail && "$2") >"$LOG" 2>&1
	# shellcheck disable=SC2181 # a condition would turn set -e off
	(($?)) || { echo "ok - $1" && return; }
	echo "not ok - $1"
	tail -n 40 "$LOG"
	exit 1
}

# ---- The ring ----

cluster_is_unused() {
	daemons=$(kubectl get pods -A -l app=ringfs -o name)
	[ -z "$daemons" ]
	kubectl create namespace ringfs-check
	kubectl create namespace ringfs-check-user
	kubectl label namespace ringfs-check pod-security.kubernetes.io/enforce=privileged
	kubectl label namespace ringfs-check-user pod-security.kubernetes.io/enforce=restricted
	"${RINGFS_BIN:-build/ringfs}" keygen | system create secret generic ringfs --from-file=key=/dev/stdin
}

old_ring_starts() {
	git show "$(release_commit "$(latest_release)"):man/examples/daemonset.yml" |
		with_image "$OLD_IMAGE" | system apply -f -
	rolled_out system ds/ringfs
	as_root 'for i in $(seq 20); do echo kept >/srv/ring/submit/old-$i; done'
}

holders_have_mounts() {
	eventually prints "$(pods system ringfs .status.phase)" pods system ringfs-holder .status.phase
	for pod in $(pods system ringfs-holder .metadata.name); do
		eventually system exec "$pod" -- sh -c \
			'for pid in $(pidof ringfs-holder); do ls -l /proc/$pid/fd; done | grep /dev/fuse'
	done
}

ring_starts() {
	with_image "$IMAGE" man/examples/daemonset.yml | system apply -f -
	rolled_out system ds/ringfs
	rolled_out system ds/ringfs-metrics
	holders_have_mounts
	eventually as_root 'grep "^tolerates [1-9]" /srv/ring/status/quorum'
}

old_keys_remain() {
	prints 20 as_root 'cat /srv/ring/keys/old-* | grep -cx kept'
	as_root 'ringfs finish --force $(ls /srv/ring/keys)'
}

# ---- Workers and watchers ----

# The watchers have the volume and the permissions of the example's workers.
start_watchers() {
	spec() { user get deploy/ship -o "jsonpath={.spec.template.spec.$1}"; }
	user apply -f - <<-EOF
		apiVersion: apps/v1
		kind: DaemonSet
		metadata: {name: watcher}
		spec: {selector: {matchLabels: {app: watcher}}, template: {
		  metadata: {labels: {app: watcher}},
		  spec: {securityContext: $(spec securityContext), volumes: $(spec volumes),
		    containers: [{name: watcher, image: "$IMAGE", imagePullPolicy: IfNotPresent,
		      command: [inotifywait, -m, -e, create, /srv/ring/keys],
		      securityContext: $(spec 'containers[0].securityContext'),
		      volumeMounts: $(spec 'containers[0].volumeMounts')}]}}}
	EOF
	rolled_out user ds/watcher
	watchers_print 'Watches established'
}

has_printed() { user logs "$1" | grep "$2"; } # POD PATTERN

watchers_print() { # PATTERN
	watchers=$(pods user watcher .metadata.name)
	(($(wc -l <<<"$watchers") >= 3))
	for pod in $watchers; do eventually has_printed "$pod" "$1"; done
}

watchers_see() { # KEY
	eventually as_user "touch /srv/ring/keys/$1"
	watchers_print "CREATE $1"
	[ "$(pods user watcher ..restartCount | sort -u)" = 0 ]
}

submit() { # NAME COUNT SECONDS
	as_user "for i in \$(seq $2); do echo $3 >$Q/submit/$1-\$i; done"
}

have_succeeded() { # NAME COUNT
	as_user "ringfs wait -Q ship --timeout 10m \$(seq $2 | sed s/^/$1-/)"
	eventually prints "$2" as_user "ls $Q/done | grep -c ^$1-"
}

# With attempts=1, a single failed attempt parks its job.
workers_start() {
	with_image "$IMAGE" man/examples/worker.yml | user apply -f -
	rolled_out user deploy/ship
	start_watchers
	as_root 'ringfs queue ship attempts=1'
	submit first 50 0
	have_succeeded first 50
	[ "$(user logs -l app=ship --tail -1 | grep -c '^shipped first-')" = 50 ]
}

long_job_runs() {
	for pod in $(pods user ship .metadata.name); do
		! user exec "$pod" -- ps | grep 'sleep 3000' || return 0
	done
	return 1
}

long_job_has_not_failed() {
	eventually long_job_runs
	as_user 'ringfs show -Q ship long-1' | grep -x 'attempts  *0'
}

workers_have_not_restarted() { [ "$(pods user ship ..restartCount | sort -u)" = 0 ]; }

workers_roll() {
	submit long 1 3000
	eventually long_job_runs
	submit deploy 100 2
	old=$(user get pods -l app=ship -o name)
	user rollout restart deploy/ship
	rolled_out user deploy/ship
	for pod in $old; do user wait --for delete --timeout 10m "$pod"; done
	have_succeeded deploy 100
	long_job_has_not_failed
}

daemons_roll() {
	system delete pods -l app=ringfs-holder
	holders_have_mounts
	submit rollout 150 2
	system rollout restart ds/ringfs
	rolled_out system ds/ringfs
	watchers_see after-rollout
	have_succeeded rollout 150
	long_job_has_not_failed
	workers_have_not_restarted
	as_user 'ringfs cancel -Q ship long-1'
}

# ---- Metrics and probes ----

http_get() { # PATH: prints the headers and the body
	local address
	address=$(pods system ringfs-metrics .status.podIP | sed -n '1{s/.*:.*/[&]/;p}')
	as_user "wget -Y off -S -O /tmp/body 'http://$address:7480$1' 2>&1 && cat /tmp/body || true"
}

only_metrics_are_served() {
	reply=$(http_get /cgi-bin/metrics)
	grep -i 'Content-Type: text/plain; version=0.0.4' <<<"$reply"
	grep -x 'ringfs_writable 1' <<<"$reply"
	for path in / /cgi-bin/ /status/log /srv/ring/status/log /../srv/ring/status/log; do
		http_get $path | grep 'HTTP/1.. 40[034]'
	done
}

hung_daemon_restarts() {
	pod=$(pods system ringfs .metadata.name | sed -n 1p)
	restarts=$(system get pod "$pod" -o 'jsonpath={..restartCount}')
	system exec "$pod" -- sh -c 'kill -STOP $(cat /var/lib/ringfs/lock)'
	eventually prints $((restarts + 1)) system get pod "$pod" -o 'jsonpath={..restartCount}'
	eventually system exec "$pod" -- grep ready /srv/ring/status/state
	watchers_see after-hang
}

select_machines() { system patch ds/ringfs -p "spec: {template: {spec: {nodeSelector: $1}}}"; }

waiting_daemon_stays() {
	kubectl label node "$(pods system ringfs .spec.nodeName | sed -n 1p)" ringfs-check=alone
	select_machines '{ringfs-check: alone}'
	eventually prints alone pods system ringfs .spec.nodeSelector.ringfs-check
	system delete pods -l app=ringfs # it may have started before the others stopped
	eventually prints Running pods system ringfs .status.phase
	sleep 60 # longer than three failed probes and the grace period
	prints 0 pods system ringfs ..restartCount
	prints false pods system ringfs '.status.containerStatuses[0].ready'
	http_get /cgi-bin/metrics | grep 'HTTP/1.. 503'
	select_machines null
	rolled_out system ds/ringfs
	watchers_see after-outage
}

workers_resume() {
	eventually as_user 'ringfs submit -Q ship --ignore-existing last-1'
	have_succeeded last 1
	rolled_out user deploy/ship
	workers_have_not_restarted
}

step "the cluster has no ring yet" cluster_is_unused
[ -z "$OLD_IMAGE" ] || step "the manifest of $(latest_release) starts a ring" old_ring_starts
step "one apply gives a ring" ring_starts
[ -z "$OLD_IMAGE" ] || step "the upgrade has kept all 20 keys" old_keys_remain
step "a second apply gives restricted workers, which run 50 jobs once each" workers_start
step "the metrics are served, and nothing else" only_metrics_are_served
step "a rollout of the workers fails no attempt of 101 jobs" workers_roll
step "replacing the holders, then the daemons, keeps the watches and fails none of 151 jobs" daemons_roll
step "a hung daemon is restarted" hung_daemon_restarts
step "a daemon that waits for a quorum is not restarted" waiting_daemon_stays
step "the workers resume, and their containers have never restarted" workers_resume
