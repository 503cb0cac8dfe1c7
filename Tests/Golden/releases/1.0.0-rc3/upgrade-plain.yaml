# The set 'plain' in upgrade.backup, which 1.0.0-rc3 wrote after 'done' and 'failed' had ended, and while 'held' ran.
version: 1
jobs:
  plain: {command: [/shared/earlier], hosts: {prefer: {host: h2}}}
  done: {shell: 'echo done >> /shared/once', restart: never}
  failed: {shell: 'echo failed >> /shared/once; exit 1', restart: never}
  held: {shell: 'echo held >> /shared/once; exec sleep 600', restart: never}
