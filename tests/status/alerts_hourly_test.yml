# Like alerts_test.yml, for tests that would be slow with an evaluation each minute.
rule_files: [alerts.yml]
evaluation_interval: 1h
tests:
  - name: n1 is repaired after an hour, n2 never, and the record of n3 is dated in the future
    interval: 1h
    input_series:
      - {series: 'ringfs_last_repair_timestamp_seconds{instance="n1"}', values: 0 3600x25}
      - {series: 'ringfs_last_repair_timestamp_seconds{instance="n2"}', values: 0x26}
      - {series: 'ringfs_last_repair_timestamp_seconds{instance="n3"}', values: 9000000x26}
    alert_rule_test:
      - {eval_time: 0h, alertname: RingfsNodeRepaired, exp_alerts: []}
      - eval_time: 24h
        alertname: RingfsNodeRepaired
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations: {summary: The state of n1 was repaired in the last day; check its disk and its log}
      - {eval_time: 25h, alertname: RingfsNodeRepaired, exp_alerts: []}
