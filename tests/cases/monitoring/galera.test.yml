# promtool test rules. tests/integration/test_monitoring_deploy.py runs it on the monitoring host, next to the rules.
rule_files: [galera.rules.yml, hosts.rules.yml]
evaluation_interval: 15s
tests:
  - name: "The server of db2 ends after 2 minutes and runs again after 6. db1 and db3 stay Synced."
    interval: 30s
    input_series:
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db2", cluster="t"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db3", cluster="t"}', values: "1x20"}
      - {series: 'mysql_up{job="nornir-stack", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'mysql_up{job="nornir-stack", host="db2", cluster="t"}', values: "1x3 0x7 1x9"}
      - {series: 'mysql_up{job="nornir-stack", host="db3", cluster="t"}', values: "1x20"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db1", cluster="t"}', values: "4x20"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db2", cluster="t"}', values: "4x3 stale _x7 4x8"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db3", cluster="t"}', values: "4x20"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db2", cluster="t"}', values: "1x3 stale _x7 1x8"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db3", cluster="t"}', values: "1x20"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 90s, exp_samples: []}
      - expr: 'ALERTS{alertstate="firing"}'
        eval_time: 5m
        exp_samples:
          - labels: 'ALERTS{alertname="GaleraMemberDown", alertstate="firing", severity="critical", job="nornir-stack", host="db2", cluster="t"}'
            value: 1
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 8m, exp_samples: []}
    alert_rule_test:
      - alertname: GaleraMemberDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: critical, job: nornir-stack, host: db2, cluster: t}
            exp_annotations:
              summary: "db2: MariaDB does not answer."
              description: "2 of 3 members serve clients."
              command: nornir-stack run galera.recover

  - name: "The host of db2 is down. One alert names the member."
    interval: 30s
    input_series:
      - {series: 'up{job="nornir-stack", exporter="node", host="db1"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="node", host="db2"}', values: "0x20"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db2", cluster="t"}', values: "0x20"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db1", cluster="t"}', values: "4x20"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db1", cluster="t"}', values: "1x20"}
    promql_expr_test:
      - expr: 'count by (alertname, host) (ALERTS{alertstate="firing"})'
        eval_time: 9m
        exp_samples: [{labels: '{alertname="GaleraMemberDown", host="db2"}', value: 1}]

  - name: "All members are down. One alert says so."
    interval: 30s
    input_series:
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db2", cluster="t"}', values: "1x20"}
      - {series: 'mysql_up{job="nornir-stack", host="db1", cluster="t"}', values: "0x20"}
      - {series: 'mysql_up{job="nornir-stack", host="db2", cluster="t"}', values: "0x20"}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{labels: '{alertname="GaleraClusterDown", cluster="t"}', value: 1}]

  - name: "Both members are Synced, but each is a cluster of its own."
    interval: 30s
    input_series:
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db2", cluster="t"}', values: "1x20"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db1", cluster="t"}', values: "4x20"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db2", cluster="t"}', values: "4x20"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db2", cluster="t"}', values: "1x20"}
      - {series: 'mysql_global_status_wsrep_cluster_size{job="nornir-stack", host="db1", cluster="t"}', values: "1x20"}
      - {series: 'mysql_global_status_wsrep_cluster_size{job="nornir-stack", host="db2", cluster="t"}', values: "1x20"}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{labels: '{alertname="GaleraClusterSplit", cluster="t"}', value: 1}]

  - name: "db1 is read-only. db2 is non-Primary. db3 is Synced, but load balancers do not use it."
    interval: 1m
    input_series:
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db1", cluster="t"}', values: "1x60"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db2", cluster="t"}', values: "1x60"}
      - {series: 'up{job="nornir-stack", exporter="mysqld", host="db3", cluster="t"}', values: "1x60"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db1", cluster="t"}', values: "4x60"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db2", cluster="t"}', values: "0x60"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db3", cluster="t"}', values: "4x60"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db1", cluster="t"}', values: "1x60"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db2", cluster="t"}', values: "0x60"}
      - {series: 'mysql_global_status_wsrep_ready{job="nornir-stack", host="db3", cluster="t"}', values: "1x60"}
      - {series: 'mysql_global_status_wsrep_cluster_status{job="nornir-stack", host="db2", cluster="t"}', values: "0x60"}
      - {series: 'mysql_global_variables_read_only{job="nornir-stack", host="db1", cluster="t"}', values: "1x60"}
      - {series: 'mysql_global_variables_tx_read_only{job="nornir-stack", host="db1", cluster="t"}', values: "1x60"}
      - {series: 'haproxy_server_status{job="nornir-stack", host="lb1", proxy="reads", server="db3", state="UP"}', values: "0x60"}
      - {series: 'haproxy_server_status{job="nornir-stack", host="lb1", proxy="reads", server="db1", state="UP"}', values: "1x60"}
    promql_expr_test:
      - expr: 'count by (alertname, host, server, variable) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="GaleraMemberRefusesClients", host="db1", variable="read_only"}', value: 1}
          - {labels: '{alertname="GaleraMemberRefusesClients", host="db1", variable="tx_read_only"}', value: 1}
          - {labels: '{alertname="GaleraMemberNonPrimary", host="db2"}', value: 1}
          - {labels: '{alertname="GaleraMemberWithoutClients", server="db3"}', value: 1}

  - name: "The limits of galera.status: each member has one problem. db1 has been a donor for 40 minutes."
    interval: 1m
    input_series:
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db1"}', values: "2x60"}
      - {series: 'mysql_global_status_wsrep_cluster_status{job="nornir-stack", host="db1"}', values: "1x60"}
      - {series: 'mysql_global_status_wsrep_local_recv_queue{job="nornir-stack", host="db1"}', values: "500x60"}  # as donors have
      - {series: 'mysql_global_status_wsrep_flow_control_paused_ns{job="nornir-stack", host="db2"}', values: "0+12000000000x60"}
      - {series: 'mysql_global_status_wsrep_local_state{job="nornir-stack", host="db3"}', values: "4x60"}
      - {series: 'mysql_global_status_wsrep_local_recv_queue{job="nornir-stack", host="db3"}', values: "500x60"}
      - {series: 'mysql_global_status_wsrep_local_cert_failures{job="nornir-stack", host="db4"}', values: "0+600x60"}
      - {series: 'mysql_global_status_threads_connected{job="nornir-stack", host="db5"}', values: "95x60"}
      - {series: 'mysql_global_variables_max_connections{job="nornir-stack", host="db5"}', values: "100x60"}
    promql_expr_test:
      - expr: 'count by (alertname, host) (ALERTS{alertstate="firing"})'
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="GaleraMemberNotSynced", host="db1"}', value: 1}
          - {labels: '{alertname="GaleraFlowControl", host="db2"}', value: 1}
          - {labels: '{alertname="GaleraReceiveQueue", host="db3"}', value: 1}
          - {labels: '{alertname="GaleraCertificationFailures", host="db4"}', value: 1}
          - {labels: '{alertname="MariadbConnections", host="db5"}', value: 1}
    alert_rule_test:
      - alertname: GaleraFlowControl
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, job: nornir-stack, host: db2}
            exp_annotations:
              summary: "db2: flow control paused replication for 20% of the time. Writes are slow."
              command: nornir-stack run galera.status

  - name: "Cluster t has a lasting problem. The problem of u is solved at the next run, but one of its members has an old file."
    interval: 1m
    input_series:
      - {series: 'galera_status_problems{job="nornir-stack", host="db1", cluster="t"}', values: "1x100"}
      - {series: 'galera_status_problems{job="nornir-stack", host="db2", cluster="u"}', values: "1x60 0x40"}
      - {series: 'galera_status_problems{job="nornir-stack", host="db3", cluster="u"}', values: "1x100"}
      - {series: 'node_textfile_mtime_seconds{job="nornir-stack", host="db1", file="/a/galera.prom"}', values: "0x60 3600x40"}
      - {series: 'node_textfile_mtime_seconds{job="nornir-stack", host="db2", file="/a/galera.prom"}', values: "0x60 3600x40"}
      - {series: 'node_textfile_mtime_seconds{job="nornir-stack", host="db3", file="/a/galera.prom"}', values: "0x100"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 80m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 95m
        exp_samples:
          - {labels: '{alertname="GaleraStatusProblem", cluster="t"}', value: 1}
