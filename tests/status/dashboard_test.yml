# For `promtool test rules`. panels.yml records the queries A, B and C of each panel of
# man/examples/dashboard.json, for the job "live".
rule_files: [panels.yml]
evaluation_interval: 15s
tests:
  - name: one node dies, and then the other, beside a healthy cluster
    interval: 1m
    input_series:
      - {series: 'ringfs_node_alive{job="test",instance="t1",node="b"}', values: 1x9}
      - {series: 'ringfs_node_alive{job="live",instance="n1",node="b"}', values: 1 0 stale}
      - {series: 'ringfs_condition{job="live",instance="n1",name="member_down"}', values: 0 1 stale}
    promql_expr_test:
      - eval_time: 0m
        expr: A{title=~"Dead nodes|Active conditions"}
        exp_samples: [{labels: 'A{title="Dead nodes"}', value: 0}]
      - eval_time: 1m
        expr: A{title=~"Dead nodes|Active conditions"}
        exp_samples:
          - {labels: 'A{title="Dead nodes"}', value: 1}
          - {labels: 'A{title="Active conditions",name="member_down"}', value: 1}
      - {eval_time: 3m, expr: A or B, exp_samples: []}
  - name: an outdated file is ignored
    interval: 1m
    input_series:
      - {series: 'ringfs_node_alive{job="live",instance="n1",node="a"}', values: 1x9}
      - {series: 'node_textfile_mtime_seconds{job="live",instance="n1",file="ringfs.prom"}', values: 0x9}
    promql_expr_test:
      - {eval_time: 4m, expr: count(A), exp_samples: [{labels: '{}', value: 2}]}
      - {eval_time: 6m, expr: A, exp_samples: []}
  - name: a rate stays above 0 between two copies of the metrics
    interval: 15s
    input_series:
      - series: 'ringfs_queue_failures_total{job="live",instance="n1",queue="q"}'
        values: 0x3 60x3 120x3 180x3 240x3 300x4 360x2 420x3 480x3
    promql_expr_test:
      - eval_time: 8m
        expr: round(min_over_time(A[3m]))
        exp_samples: [{labels: '{title="Failed attempts",queue="q"}', value: 1}]
  - name: a drained node makes the cluster read-only only if no other node is writable
    interval: 1m
    input_series:
      - {series: 'ringfs_writable{job="live",instance="n1"}', values: 0x2}
      - {series: 'ringfs_condition{job="live",instance="n1",name="draining"}', values: 1x2}
      - {series: 'ringfs_writable{job="live",instance="n2"}', values: 1 0 stale}
    promql_expr_test:
      - {eval_time: 0m, expr: 'sum(A{title="Can be changed"})', exp_samples: [{value: 1}]}
      - {eval_time: 1m, expr: 'sum(A{title="Can be changed"})', exp_samples: [{value: 0}]}
      - {eval_time: 2m, expr: 'sum(A{title="Can be changed"})', exp_samples: [{value: 0}]}
  - name: cancelled keys have not failed, unless only older releases are left to count
    interval: 1m
    input_series:
      - {series: 'ringfs_cluster_keys{job="live",instance="n1",state="parked"}', values: 2 5 stale}
      - {series: 'ringfs_cluster_keys_cancelled{job="live",instance="n1"}', values: 2 2 stale}
      - {series: 'ringfs_cluster_keys{job="live",instance="old",state="parked"}', values: 2 5 5}
    promql_expr_test:
      - {eval_time: 0m, expr: 'sum(A{title="Failed too often"})', exp_samples: [{value: 0}]}
      - {eval_time: 1m, expr: 'sum(A{title="Failed too often"})', exp_samples: [{value: 3}]}
      - {eval_time: 2m, expr: 'sum(A{title="Failed too often"})', exp_samples: [{value: 5}]}
