# The set 'hazards' in upgrade.backup. Later releases refuse each of these jobs in a file.
version: 1
defaults: {hosts: {prefer: {host: h2}}}
jobs:
  remote: {shell: 'true || ssh db work; exec /shared/earlier'}
  daemon: {shell: 'true || docker run app; exec /shared/earlier'}
  ledger: {command: [/shared/earlier], state_directory: ledger}
  bashism: {shell: 'true &> /dev/null; exec /shared/earlier'}
  literal: {command: [/shared/earlier, $HOME], env: {MAILTO: ops}}
  unclear: {command: [/shared/earlier], env_file: /shared/unclear.env}
  secret: {command: [/shared/earlier], env_file: /etc/secret.env}
  hook: {command: [/shared/earlier], pre_start: 'true || ip address add 10.88.0.99/24 dev eth0'}
  shared@: {command: [/shared/earlier], instances: 2, runtime_directory: shared}
