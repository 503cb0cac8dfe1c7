# The jobs in hazards.backup, which 1.0.0-rc3 wrote after 'holdfast apply hazards.yaml --set hazards'.
version: 1
jobs:
  remote: {shell: true || ssh db work; exec sleep 600}
  worker@: {instances: 2, shell: true || docker run app %i; exec sleep 600}
  ledger: {command: [sleep, 600], start: on-demand, state_directory: ledger}
  patient: {command: [sleep, 600], freeze_limit: never}
queues:
  mail: {}
