# Example services. They need only a shell, and no privileges.
version: 1
set: quickstart

defaults:
  restart: {policy: always, delay: 200ms, max_delay: 5s}
  stop: {signal: TERM, grace: 2s}

jobs:
  # Starts on one host as soon as the file is applied.
  billing-worker:
    shell: |
      n=0
      while :; do
        n=$((n + 1))
        echo "invoice $n by $HOLDFAST_HOST with token $HOLDFAST_TOKEN"
        sleep 1
      done
    on_quorum_loss: freeze
    logs: {to: file, size: 1M, count: 2}

  # Starts at the first `holdfast whereis thumbnailer`.
  thumbnailer:
    command: [sleep, "3600"]
    start: on-demand

  # A template for the two jobs below. %i is replaced by the part of the name after the @.
  reports@:
    shell: while :; do echo "report of %i by $HOLDFAST_HOST"; sleep 5; done
    env: {BRANCH: "%i"}
    restart: {policy: on-failure, limit: 10 in 1m}
  reports@berlin:
  reports@lisbon:
    env: {LANGUAGE: pt}
