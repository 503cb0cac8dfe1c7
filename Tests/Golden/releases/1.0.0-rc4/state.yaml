# The jobs in state.backup, which 1.0.0-rc4 wrote while 'service' was running, after a run of 'tick', and before any of 'unused'.
# 'migrate' had succeeded with the argument 2, and was then rolled back.
version: 1
defaults: {hosts: {require: {host: h1}}}
jobs:
  service: {command: [sleep, 600], state_directory: holdfast-test-service}
  tick: {command: ["true"], state_directory: holdfast-test-tick, schedule: {cron: 0 0 29 2 *, timezone: UTC}}
  unused: {command: ["true"], state_directory: holdfast-test-unused, schedule: {cron: 0 0 29 2 *, timezone: UTC}}
  migrate: {command: [echo, 1], restart: never}
