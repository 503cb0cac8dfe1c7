version: 1
set: alerts
defaults:
  # Email. Every host needs a working `mail` command.
  on_failure: 'mail -s "$HOLDFAST_ALERT_SUBJECT" ops@example.org'
  on_recovery: 'mail -s "$HOLDFAST_ALERT_SUBJECT" ops@example.org'
# Report a host that is down, a full or slow disk and similar problems with the commands above.
cluster_alerts:
  after: 2m
jobs:
  nightly-report:
    shell: "echo the disk is full >&2; exit 1"
    schedule: {cron: "30 2 * * *", timezone: UTC}
    # Also alert if no run has succeeded for 26 hours.
    expect: {every: 26h}
  # A webhook that accepts plain text, such as ntfy.
  import:
    shell: "echo no such table >&2; exit 1"
    restart: never
    on_failure: 'curl -sSf --data-binary @- https://ntfy.example.org/ops'
  # PagerDuty. The alert ID deduplicates an alert that is delivered twice.
  payments:
    command: [/bin/sleep, infinity]
    on_failure: >-
      jq -n --rawfile text /dev/stdin '{routing_key: env.PAGER_KEY, event_action: "trigger",
      dedup_key: env.HOLDFAST_ALERT_ID, payload: {summary: env.HOLDFAST_ALERT_SUBJECT, source: "holdfast",
      severity: "critical", custom_details: {text: $text}}}'
      | curl -sSf -H 'Content-Type: application/json' -d @- https://events.pagerduty.com/v2/enqueue
    env: {PAGER_KEY: your-routing-key}
