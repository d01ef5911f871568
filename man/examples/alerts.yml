# For Prometheus, which gets the numbers by the textfile collector of node_exporter. Copy
# them there each minute, since a link into a mount that hangs would stall the collector:
#   cd /var/lib/prometheus/node-exporter && { ringfs status --prometheus >ringfs.new; mv ringfs.new ringfs.prom; }
groups:
  - name: ringfs
    rules:
      # A daemon that is down has no numbers, so the other rules need one that runs.
      - alert: RingfsDown
        expr: absent(ringfs_writable)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No daemon of ringfs answers on any machine"
      - alert: RingfsReadOnly
        expr: >-
          ringfs_writable == 0
          unless on (instance) ringfs_condition{name=~"draining|stopping"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} can change nothing; its status/reason says why"
      - alert: RingfsNodeDead
        expr: max by (node) (ringfs_node_alive) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is dead: start it, or ringfs forget it"
      - alert: RingfsBearsNoFailure
        expr: >-
          max(ringfs_condition{name=~"no_failover|too_few_voters"}
            unless on (instance) ringfs_writable == 0) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The next failure may stop all changes; see ringfs status"
      # All conditions of `ringfs status --check` that no other rule covers completely.
      - alert: RingfsCondition
        expr: >-
          max by (name) (ringfs_condition{
            name!~"member_down|no_failover|too_few_voters|replicas_diverged|clock_skew",
            name!~"member_stalled|zone_critical|disk_full|disk_low|memory_full",
            name!~"foreign_cluster|join_outdated|no_events",
            name!~"cron_overdue|keys_parked|once_failed"}
            unless on (instance) ringfs_writable == 0
            or ringfs_condition{name=~"draining|stopping"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The condition {{ $labels.name }} is active; see ringfs status"
      - alert: RingfsReplicasDiverged
        expr: max(ringfs_replicas_diverged) > 0
        labels: {severity: critical}
        annotations:
          summary: "Nodes have different states; see replica_reason in ringfs status"
      # The counts include cancelled keys, but the condition does not.
      - alert: RingfsKeysParked
        expr: >-
          max((ringfs_cluster_keys{state="parked"} or ringfs_keys_parked)
            unless on (instance) ringfs_condition{name="keys_parked"} == 0) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} keys are parked, and at least one has failed; ringfs show says why"
      - alert: RingfsKeysFillMemory
        expr: max(ringfs_keys_pinned_bytes) > 0.4 * max(ringfs_keys_bytes_limit)
        labels: {severity: warning}
        annotations:
          summary: "Keys take {{ $value }} bytes: from half of the limit on, users can add no more"
      - alert: RingfsWarns
        expr: max by (kind) (ringfs_warning) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "See {{ $labels.kind }}_reason in ringfs status"
      - alert: RingfsKeysWait
        expr: min(ringfs_keys_unstaffed unless on (instance) ringfs_writable == 0) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Keys wait at the top level, and no worker runs them"
      - alert: RingfsOnceFailed
        expr: min(ringfs_once_failed unless on (instance) ringfs_writable == 0) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs of once have failed; ringfs status names them"
      # Every node has the numbers of all queues, and one that is cut off has old ones.
      # So only those count that can be changed. A queue is patient while its keys may be
      # without a worker: see its policy `patience`.
      - alert: RingfsQueueHasNoWorker
        expr: >-
          min by (queue) (ringfs_queue_waiting
            unless on (instance) ringfs_writable == 0)
          and min by (queue) (ringfs_queue_unstaffed
            unless on (instance) ringfs_writable == 0) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} keys wait in {{ $labels.queue }}, and it has no worker"
      - alert: RingfsQueueGrowsOld
        expr: >-
          min by (queue) (ringfs_queue_oldest_seconds
            unless on (instance) ringfs_writable == 0) > 900
          unless min by (queue) (ringfs_queue_startable_seconds
            unless on (instance) ringfs_writable == 0) <= 900
          unless max by (queue) (ringfs_queue_paused
            unless on (instance) ringfs_writable == 0) > 0
          unless max by (queue) (ringfs_queue_patient
            unless on (instance) ringfs_writable == 0) > 0
          or min(ringfs_top_level_oldest_seconds
            unless on (instance) ringfs_writable == 0) > 900
          unless max(ringfs_top_level_patient
            unless on (instance) ringfs_writable == 0) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            A key has waited {{ with $labels.queue }}in {{ . }}{{ else }}at the top level{{ end }}
            for {{ $value | humanizeDuration }}
      - alert: RingfsCronMissed
        expr: >-
          min by (queue, name) (ringfs_cron_missed
            unless on (instance) ringfs_writable == 0) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} has missed {{ $value }} runs; see ringfs history"
      - alert: RingfsCronHangs
        expr: >-
          min by (queue, name) (ringfs_cron_skipped
            unless on (instance) ringfs_writable == 0) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs of {{ $labels.name }} were skipped behind one that goes on"
      - alert: RingfsClocksDiffer
        expr: max(ringfs_clock_skew_seconds) >= 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clocks differ by {{ $value | humanizeDuration }}; ringfs status says whose"
