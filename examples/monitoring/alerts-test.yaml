rule_files: [alerts.yaml]
tests:
  # Of three voters, one fails after 5 minutes and a second after 20 minutes.
  - interval: 1m
    input_series:
      - {series: 'holdfast_voters{job="holdfast"}', values: 3+0x25}
      - {series: 'holdfast_voters_reachable{job="holdfast"}', values: 3+0x4 2+0x14 1+0x5}
      - {series: 'holdfast_quorum{job="holdfast"}', values: 1+0x19 0+0x5}
    alert_rule_test:
      - {eval_time: 14m, alertname: HoldfastQuorumAtRisk}
      - eval_time: 16m
        alertname: HoldfastQuorumAtRisk
        exp_alerts:
          - exp_labels: {job: holdfast, severity: warning}
            exp_annotations: {summary: "One more voter failure will lose the quorum. Run 'holdfast hosts'."}
      - {eval_time: 19m, alertname: HoldfastNoQuorum}
      - eval_time: 22m
        alertname: HoldfastNoQuorum
        exp_alerts:
          - exp_labels: {job: holdfast, severity: critical}
            exp_annotations: {summary: "The cluster has no quorum and cannot run jobs. Run 'holdfast status'."}
  # Two hosts report the same jobs. 'db' fails permanently after 5 minutes, and 'web' recovers at once
  # from a crash every 5 minutes.
  - interval: 30s
    input_series:
      - {series: 'holdfast_job_failed{job="holdfast",instance="h1",key="db"}', values: 0+0x9 1+0x110}
      - {series: 'holdfast_job_failed{job="holdfast",instance="h2",key="db"}', values: 0+0x9 1+0x110}
      - {series: 'holdfast_job_failed{job="holdfast",instance="h1",key="web"}', values: 0+0x9 1 0+0x109}
      - {series: 'holdfast_job_restarts_total{job="holdfast",instance="h1",key="db"}', values: 40+0x120}
      - {series: 'holdfast_job_restarts_total{job="holdfast",instance="h1",key="web"}', values: 0+0.1x120}
      - {series: 'holdfast_job_restarts_total{job="holdfast",instance="h2",key="web"}', values: 0+0.1x120}
      - {series: 'holdfast_job_metrics_omitted{job="holdfast",instance="h1"}', values: 0+0x59 7+0x60}
    alert_rule_test:
      - {eval_time: 5m, alertname: HoldfastJobFailed}
      - eval_time: 7m
        alertname: HoldfastJobFailed
        exp_alerts:
          - exp_labels: {job: holdfast, key: db, severity: critical}
            exp_annotations: {summary: "The job db has failed. Run 'holdfast show db'."}
      - {eval_time: 20m, alertname: HoldfastJobRestartsOften}
      - eval_time: 40m
        alertname: HoldfastJobRestartsOften
        exp_alerts:
          - exp_labels: {job: holdfast, key: web, severity: warning}
            exp_annotations: {summary: "The job web was restarted more than 5 times in an hour. Run 'holdfast history web'."}
      - {eval_time: 35m, alertname: HoldfastJobMetricsOmitted}
      - eval_time: 45m
        alertname: HoldfastJobMetricsOmitted
        exp_alerts:
          - exp_labels: {job: holdfast, severity: warning}
            exp_annotations: {summary: "7 jobs have no metrics of their own, because there are more than 5,000. Failed jobs are exported first."}
  # One queue has a short burst, and another one a lasting backlog.
  - interval: 1m
    input_series:
      - {series: 'holdfast_queue_tasks{job="holdfast",key="mail",state="pending"}', values: 5000+0x5 0+0x25}
      - {series: 'holdfast_queue_tasks{job="holdfast",key="mail",state="done"}', values: 5000+0x30}
      - {series: 'holdfast_queue_tasks{job="holdfast",key="media",state="pending"}', values: 2000+10x30}
    alert_rule_test:
      - {eval_time: 14m, alertname: HoldfastQueueBacklog}
      - eval_time: 20m
        alertname: HoldfastQueueBacklog
        exp_alerts:
          - exp_labels: {job: holdfast, key: media, severity: warning}
            exp_annotations: {summary: "The queue media has had more than 1,000 pending tasks for 15 minutes. Run 'holdfast queue show media'."}
