# Alerts for what galera.status checks, from the metrics of mysqld_exporter and HAProxy. Its limits are the defaults of that command.
groups:
  - name: nornir-stack-galera
    rules:
      - record: cluster:galera_members:count
        expr: count by (cluster) (up{job="nornir-stack", exporter="mysqld"})
      - record: cluster:galera_synced_members:count
        expr: >-
          count by (cluster) (
            mysql_global_status_wsrep_local_state{job="nornir-stack"} == 4
            and on (host) mysql_global_status_wsrep_ready{job="nornir-stack"} == 1
          )
          or cluster:galera_members:count * 0

      - alert: GaleraClusterDown
        expr: cluster:galera_synced_members:count == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: no member is Synced. Clients cannot use the database."
          command: nornir-stack run galera.recover

      # If all members are down, GaleraClusterDown says so once.
      - alert: GaleraMemberDown
        expr: >-
          (
            mysql_up{job="nornir-stack"} == 0
            or up{job="nornir-stack", exporter="mysqld"} == 0 and on (host) max by (host) (up{job="nornir-stack"}) == 0
          )
          and on (cluster) cluster:galera_synced_members:count > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.host }}: MariaDB does not answer."
          description: &serving >-
            {{ with printf "cluster:galera_synced_members:count{cluster='%s'}" $labels.cluster | query }}{{ . | first | value }}{{ end }} of
            {{ with printf "cluster:galera_members:count{cluster='%s'}" $labels.cluster | query }}{{ . | first | value }}{{ end }}
            members serve clients.
          command: nornir-stack run galera.recover

      - alert: GaleraMemberNonPrimary
        expr: >-
          mysql_global_status_wsrep_cluster_status{job="nornir-stack"} == 0
          and on (cluster) cluster:galera_synced_members:count > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.host }}: MariaDB is running but non-Primary, so it refuses clients."
          description: *serving
          command: nornir-stack run galera.recover

      - alert: GaleraClusterSplit
        expr: >-
          count by (cluster) (count by (cluster, wsrep_cluster_state_uuid) (mysql_galera_status_info{job="nornir-stack"})) > 1
          or max by (cluster) (mysql_global_status_wsrep_cluster_size{job="nornir-stack"}) < cluster:galera_synced_members:count
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: members are Synced, but do not belong to one cluster. Their data differ."
          description: Stop all clients that write before you change anything.
          command: nornir-stack run galera.status

      - alert: GaleraMemberNotSynced
        expr: >-
          mysql_global_status_wsrep_local_state{job="nornir-stack"} != 4
          and on (host) mysql_global_status_wsrep_cluster_status{job="nornir-stack"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.host }}: the member has not been Synced for 30 minutes. It joins, sends an SST, or is in a backup."
          description: *serving
          command: nornir-stack run galera.status

      - alert: GaleraMemberRefusesClients
        expr: >-
          label_replace(
            {__name__=~"mysql_global_variables_(read_only|super_read_only|transaction_read_only|tx_read_only|innodb_read_only|innodb_force_recovery|offline_mode|skip_networking)",
            job="nornir-stack"} != 0, "variable", "$1", "__name__", "mysql_global_variables_(.+)")
          or label_replace(mysql_global_variables_wsrep_on{job="nornir-stack"} == 0, "variable", "wsrep_on", "", "")
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.host }}: MariaDB refuses clients or their writes, because {{ $labels.variable }} is {{ $value }}."
          description: *serving
          command: nornir-stack run galera.status

      - alert: GaleraMemberWithoutClients
        expr: >-
          max by (server) (haproxy_server_status{job="nornir-stack", state="UP"}) == 0
          and on (server) label_replace(mysql_global_status_wsrep_local_state{job="nornir-stack"} == 4, "server", "$1", "host", "(.+)")
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }}: the member is Synced, but load balancers have sent it no clients for 30 minutes."
          command: nornir-stack run loadbalancer.backend_status

      - alert: GaleraFlowControl
        expr: rate(mysql_global_status_wsrep_flow_control_paused_ns{job="nornir-stack"}[5m]) / 1e9 > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.host }}: flow control paused replication for {{ $value | humanizePercentage }} of the time. Writes are slow."
          command: nornir-stack run galera.status

      - alert: GaleraReceiveQueue
        expr: >-
          mysql_global_status_wsrep_local_recv_queue{job="nornir-stack"} > 100
          and on (host) mysql_global_status_wsrep_local_state{job="nornir-stack"} == 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.host }}: {{ $value }} write sets wait to be applied. Reads on this member are old."
          command: nornir-stack run galera.status

      - alert: GaleraCertificationFailures
        expr: rate(mysql_global_status_wsrep_local_cert_failures{job="nornir-stack"}[5m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.host }}: {{ $value | humanize }} transactions fail in each second. Clients write the same rows on several members."
          command: nornir-stack run galera.status

      # At the limit, mysqld_exporter gets no connection either. So the alert comes before.
      - alert: MariadbConnections
        expr: >-
          mysql_global_status_threads_connected{job="nornir-stack"}
          / mysql_global_variables_max_connections{job="nornir-stack"} > 0.9
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.host }}: {{ $value | humanizePercentage }} of the connections are in use. MariaDB soon refuses new clients."
          description: Find the clients with SHOW PROCESSLIST, or raise galera.max_connections in the inventory.
          command: nornir-stack run galera.status

      # All other problems that galera.status reports. The job `health` writes their number every hour. A number counts for 75
      # minutes, so two runs must find a problem.
      - alert: GaleraStatusProblem
        expr: >-
          max by (cluster) (
            galera_status_problems{job="nornir-stack"}
            and on (host) time() - node_textfile_mtime_seconds{job="nornir-stack", file=~".*galera.prom"} < 75 * 60
          ) > 0
          unless on (cluster) ALERTS{alertname=~"Galera.+", alertname!="GaleraStatusProblem", alertstate="firing"}
        for: 90m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }}: galera.status has reported a problem for 90 minutes."
          description: The command explains the problem.
          command: nornir-stack run galera.status
