# promtool test rules. tests/integration/test_monitoring_deploy.py runs it on the monitoring host, next to the rules.
rule_files: [galera.rules.yml, hosts.rules.yml]
evaluation_interval: 15s
tests:
  - name: "web1 is down, and HAProxy on lb1 ended."
    interval: 30s
    input_series:
      - {series: 'up{job="nornir-stack", exporter="node", host="web1"}', values: "0x20"}
      - {series: 'up{job="nornir-stack", exporter="node", host="lb1"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="haproxy", host="lb1"}', values: "0x20"}
      - {series: 'up{job="nornir-stack", exporter="node", host="lb2"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="haproxy", host="lb2"}', values: "1x20"}
    promql_expr_test:
      - expr: 'count by (alertname, host) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="HostDown", host="web1"}', value: 1}
          - {labels: '{alertname="HaproxyDown", host="lb1"}', value: 1}
    alert_rule_test:
      - alertname: HostDown
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, host: web1}
            exp_annotations:
              summary: "web1: no exporter answers. The host or its network is down."
              description: "Other hosts that answer: 2."
              command: nornir-stack run maintenance.check_health
      - alertname: HaproxyDown
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: nornir-stack, exporter: haproxy, host: lb1}
            exp_annotations:
              summary: "lb1: HAProxy does not answer."
              description: "Other load balancers that answer: 1."
              command: nornir-stack run loadbalancer.deploy

  - name: "A disk is full, the clock is wrong, and the last health check found an old backup."
    interval: 1m
    input_series:
      - {series: 'node_filesystem_avail_bytes{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "4x30"}
      - {series: 'node_filesystem_free_bytes{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "9x30"}
      - {series: 'node_filesystem_size_bytes{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "105x30"}
      - {series: 'node_time_seconds{job="nornir-stack", host="db2"}', values: "3+60x30"}
      - {series: 'node_time_seconds{job="nornir-stack", host="db1"}', values: "0+60x30"}
      - {series: 'nornir_stack_problem{job="nornir-stack", host="db1", severity="severe", subject="backup db"}', values: "1x30"}
      - {series: 'nornir_stack_problem{job="nornir-stack", host="db1", severity="severe", subject="disk /var"}', values: "1x30"}
    promql_expr_test:
      - expr: 'count by (alertname, host, subject) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="DiskFull", host="db1"}', value: 1}
          - {labels: '{alertname="ClockWrong", host="db2"}', value: 1}
          - {labels: '{alertname="HealthProblem", host="db1", subject="backup db"}', value: 1}
    alert_rule_test:
      - alertname: DiskFull
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: critical, job: nornir-stack, host: db1, mountpoint: /var, fstype: ext4}
            exp_annotations:
              summary: "db1: /var is 96% full."
              description: Delete files or extend the disk. The command lists what grows.
              command: nornir-stack run maintenance.disk_usage path=/var --limit db1

  - name: "A disk grows, an array lost a disk, memory and inodes are used up, and nobody has run the health check for 3 days."
    interval: 5m
    input_series:
      - {series: 'node_filesystem_avail_bytes{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "4000-10x30"}
      - {series: 'node_filesystem_free_bytes{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "4000-10x30"}
      - {series: 'node_filesystem_size_bytes{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "10000x30"}
      - {series: 'node_filesystem_files{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "100x30"}
      - {series: 'node_filesystem_files_free{job="nornir-stack", host="db1", mountpoint="/var", fstype="ext4"}', values: "10x30"}
      - {series: 'node_md_disks{job="nornir-stack", host="db1", device="md0", state="active"}', values: "1x30"}
      - {series: 'node_md_disks{job="nornir-stack", host="db1", device="md0", state="failed"}', values: "1x30"}
      - {series: 'node_md_disks_required{job="nornir-stack", host="db1", device="md0"}', values: "2x30"}
      - {series: 'node_memory_MemAvailable_bytes{job="nornir-stack", host="db1"}', values: "5x30"}
      - {series: 'node_memory_MemTotal_bytes{job="nornir-stack", host="db1"}', values: "100x30"}
      - {series: 'node_memory_SwapFree_bytes{job="nornir-stack", host="db1"}', values: "0x30"}
      - {series: 'node_memory_SwapTotal_bytes{job="nornir-stack", host="db1"}', values: "0x30"}  # a host without swap
      - {series: 'node_vmstat_oom_kill{job="nornir-stack", host="db1"}', values: "0x23 1x6"}
      - {series: 'nornir_stack_health_check_timestamp_seconds{job="nornir-stack", host="db1"}', values: "-259200x30"}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing", host="db1"})'
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="DiskFullSoon"}', value: 1}
          - {labels: '{alertname="InodesNearlyUsed"}', value: 1}
          - {labels: '{alertname="RaidDegraded"}', value: 1}
          - {labels: '{alertname="MemoryLow"}', value: 1}
          - {labels: '{alertname="OutOfMemory"}', value: 1}
          - {labels: '{alertname="HealthCheckMissing"}', value: 1}
