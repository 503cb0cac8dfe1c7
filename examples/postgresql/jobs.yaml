version: 1
set: postgresql
jobs:
  db:
    description: PostgreSQL on shared storage
    command: [/usr/lib/postgresql/15/bin/postgres, -D, /srv/shared/postgresql, -p, 15432]
    user: postgres
    runtime_directory: postgresql           # /run/postgresql, for the Unix socket
    port: {listen: 5432, target: 15432, timeout: 2m}
    # If the storage is not mounted, the job moves to another host at once.
    pre_start: [mountpoint, /srv/shared]
    # Clients wait until crash recovery has finished.
    ready: {notify: true, timeout: 10m}
    health: {command: [pg_isready, -p, 15432]}
    reload: HUP
    # TERM would wait for every client to disconnect.
    stop: {signal: INT, grace: 2m}
    # A frozen server would keep its files open while the next one starts.
    on_quorum_loss: kill
