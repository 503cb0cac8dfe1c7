version: 1
set: cron-worker
jobs:
  # Runs every 10 seconds on one host of the cluster.
  heartbeat:
    shell: 'echo "tick $HOLDFAST_TICK, attempt $HOLDFAST_ATTEMPT, on $HOLDFAST_HOST"'
    schedule:
      every: 10s
      history_limit: 100              # Keep the outcomes of the last 100 ticks.
  # Runs at 02:30 Berlin time. Without `timezone`, schedules use UTC.
  nightly-invoice:
    shell: 'echo "creating invoices for $HOLDFAST_TICK"'
    schedule:
      cron: "30 2 * * *"
      timezone: Europe/Berlin
      dst: {gap: shift, repeat: first}        # Run once when a DST change skips or repeats 02:30.
      missed: {run: once, within: 6h}         # After an outage, catch up until 08:30.
      overlap: skip                           # Skip the tick if the previous run is still running.
      on_lost: hold                           # If the host fails mid-run, wait for an operator.
      retries: {count: 3, delay: 1m}
      timeout: 2h
      late_after: 5m
  # Runs hourly. H picks a minute from a hash of the job name, which spreads the load.
  cleanup:
    command: [/bin/true]
    schedule: {cron: "H * * * *", on_lost: retry}
