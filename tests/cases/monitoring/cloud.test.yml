# promtool test rules
rule_files: [cloud.rules.yml]
tests:
  - name: "The cloud is degraded from minute 10, down from 30, and complete from 40. Then the job stops."
    interval: 1m
    input_series:
      - {series: 'nornir_stack_cloud_complete{job="nornir-stack", host="mon1"}', values: "1x9 0x29 1x40"}
      - {series: 'nornir_stack_cloud_works{job="nornir-stack", host="mon1"}', values: "1x29 0x9 1x40"}
      - {series: 'nornir_stack_cloud_status_timestamp_seconds{job="nornir-stack", host="mon1"}', values: "0+60x39 2400x40"}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - {expr: *firing, eval_time: 27m, exp_samples: [{labels: '{alertname="CloudDegraded"}', value: 1}]}
      - {expr: *firing, eval_time: 32m, exp_samples: [{labels: '{alertname="CloudDown"}', value: 1}]}
      - {expr: *firing, eval_time: 60m, exp_samples: []}
      - {expr: *firing, eval_time: 75m, exp_samples: [{labels: '{alertname="CloudStatusMissing"}', value: 1}]}
