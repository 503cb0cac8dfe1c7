groups:
  - name: holdfast
    rules:
      - alert: HoldfastAgentDown
        expr: up{job="holdfast"} == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "The Holdfast agent at {{ $labels.instance }} is unreachable. Run 'systemctl status holdfast-agent' on that host."}
      - alert: HoldfastNoQuorum
        expr: max by (job) (holdfast_quorum) == 0
        for: 30s
        labels: {severity: critical}
        annotations: {summary: "The cluster has no quorum and cannot run jobs. Run 'holdfast status'."}
      - alert: HoldfastProblem
        expr: holdfast_problem{kind!="no-quorum"} == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} reports the problem {{ $labels.kind }}. Run 'holdfast status' on that host."}
      - alert: HoldfastQuorumAtRisk
        expr: max by (job) (holdfast_voters_reachable) == floor(max by (job) (holdfast_voters > 1) / 2) + 1
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "One more voter failure will lose the quorum. Run 'holdfast hosts'."}
      - alert: HoldfastNoLease
        expr: holdfast_lease_active == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has no lease and cannot run jobs. Run 'holdfast status' on that host."}
      - alert: HoldfastJobFailed
        expr: max by (job, key) (holdfast_job_failed) == 1
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The job {{ $labels.key }} has failed. Run 'holdfast show {{ $labels.key }}'."}
      - alert: HoldfastJobRestartsOften
        expr: max by (job, key) (increase(holdfast_job_restarts_total[1h])) > 5
        labels: {severity: warning}
        annotations: {summary: "The job {{ $labels.key }} was restarted more than 5 times in an hour. Run 'holdfast history {{ $labels.key }}'."}
      - alert: HoldfastQueueBacklog
        expr: max by (job, key) (holdfast_queue_tasks{state="pending"}) > 1000
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The queue {{ $labels.key }} has had more than 1,000 pending tasks for 15 minutes. Run 'holdfast queue show {{ $labels.key }}'."}
      - alert: HoldfastJobMetricsOmitted
        expr: max by (job) (holdfast_job_metrics_omitted) > 0
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "{{ $value }} jobs have no metrics of their own, because there are more than 5,000. Failed jobs are exported first."}
      - alert: HoldfastRunsKeepFailing
        expr: max by (job) (increase(holdfast_runs_total{result="failed"}[10m])) > 5
        for: 10m
        labels: {severity: warning}
        annotations: {summary: "More than 5 runs failed in the last 10 minutes. Run 'holdfast ps --failed'."}
      - alert: HoldfastScheduledRunsLate
        expr: max by (job) (histogram_quantile(0.9, rate(holdfast_tick_lateness_seconds_bucket[15m]))) > 5
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "Scheduled runs are starting more than 5 seconds late. Run 'holdfast timers'."}
