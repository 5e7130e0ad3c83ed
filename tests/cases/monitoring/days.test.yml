# promtool test rules. These cases last for days, so the rules are evaluated less often than in hosts.test.yml.
rule_files: [hosts.rules.yml]
evaluation_interval: 10m
tests:
  - name: "The health check never ran on web1. web2 has its results, web3 is one day old, and web4 is down."
    interval: 2m
    input_series:
      - {series: 'up{job="nornir-stack", exporter="node", host="web1"}', values: "1x1500"}
      - {series: 'up{job="nornir-stack", exporter="node", host="web2"}', values: "1x1500"}
      - {series: 'nornir_stack_health_check_timestamp_seconds{job="nornir-stack", exporter="node", host="web2"}', values: "0+120x1500"}
      - {series: 'up{job="nornir-stack", exporter="node", host="web3"}', values: "_x750 1x750"}
      - {series: 'up{job="nornir-stack", exporter="node", host="web4"}', values: "1x750 0x750"}
    promql_expr_test:
      - expr: 'count by (host) (ALERTS{alertname="HealthCheckMissing"})'
        eval_time: 47h
        exp_samples: []
      - expr: 'count by (host) (ALERTS{alertname="HealthCheckMissing", alertstate="firing"})'
        eval_time: 50h
        exp_samples:
          - {labels: '{host="web1"}', value: 1}
