# The set 'kinds' in kinds.backup, which 1.0.0-rc4 wrote with an earlier revision of 'web', a task of 'mail' and the key 'site@a'.
# 'done' and 'failed' had ended, 'held' was running, and a deployment that changes 'next' was waiting for it.
version: 1
jobs:
  web: {command: [sleep, 602]}
  patient: {command: [sleep, 600], freeze_limit: never, outside_work: allow, literal: true}
  daemon: {shell: sleep 600 &, leftovers: wait}
  report: {command: ["true"], schedule: {cron: "30 2 29 2 *", timezone: UTC}}
  site@: {shell: 'exec socat TCP-LISTEN:$PORT,fork,bind=127.0.0.1 PIPE', max_instances: 3, port: {}}
  done: {command: ["true"], restart: never}
  failed: {command: ["false"], restart: never, leftovers: stop}
  held: {command: [sleep, 600], restart: never}
  next: {command: [sleep, 600]}
queues:
  mail: {}
