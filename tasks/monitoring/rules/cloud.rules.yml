# Alerts for the answer of site.status, which the job `status` writes every five minutes.
groups:
  - name: nornir-stack-cloud
    rules:
      - alert: CloudDown
        expr: nornir_stack_cloud_works{job="nornir-stack"} == 0
        labels: {severity: critical}
        annotations:
          summary: "Cloud: a part or an API is down."
          description: Instances may still run. The command names the parts that do not work.
          command: nornir-stack check site.status

      # A reboot ends earlier.
      - alert: CloudDegraded
        expr: nornir_stack_cloud_complete{job="nornir-stack"} == 0 and nornir_stack_cloud_works == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Cloud: it works, but has been degraded for 15 minutes."
          description: It may not survive the loss of a machine. The command says why.
          command: nornir-stack check site.status

      - alert: CloudStatusMissing
        expr: time() - nornir_stack_cloud_status_timestamp_seconds{job="nornir-stack"} > 30 * 60
        labels: {severity: warning}
        annotations:
          summary: "Cloud: nothing has checked it for 30 minutes."
          description: The scheduled job 'status' does that. Check the machine on which it runs.
          command: nornir-stack run site.status textfile=/var/lib/prometheus/node-exporter
