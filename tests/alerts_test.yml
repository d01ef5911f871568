# For `promtool test rules`, beside a copy of man/examples/alerts.yml.
rule_files: [alerts.yml]
tests:
  - name: one daemon ends, then the last one
    interval: 1m
    input_series:
      - {series: 'ringfs_writable{instance="n1"}', values: 1 1 stale}
      - {series: 'ringfs_writable{instance="n2"}', values: 1x9 stale}
    alert_rule_test:
      - {eval_time: 9m, alertname: RingfsDown, exp_alerts: []}
      - eval_time: 12m
        alertname: RingfsDown
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: No daemon of ringfs answers on any machine}
