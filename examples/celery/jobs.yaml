version: 1
set: celery
defaults:
  user: shop                                # Other jobs of the default account could read the password.
  env_file: /etc/shop/env                   # Sets REDIS_PASSWORD, which Holdfast never stores.
  env: {PYTHONPATH: /opt/shop}
jobs:
  redis:
    description: The message broker
    # The settings go to standard input, which keeps the password out of the process list.
    shell: |
      exec redis-server - <<END
      bind 127.0.0.1
      port $PORT
      requirepass "$REDIS_PASSWORD"
      supervised systemd
      save ""
      END
    port: 6379
    ready: notify
    health:
      command: 'REDISCLI_AUTH=$REDIS_PASSWORD redis-cli -p "$PORT" ping | grep PONG'
  beat:
    description: Sends the periodic tasks, and must never run twice
    command: [celery, --app, shop, beat, --schedule, /var/cache/shop-beat/schedule]
    cache_directory: shop-beat              # After a move, each interval begins again.
    depends_on: [redis]
  worker:
    description: Runs the tasks
    command: [celery, --app, shop, worker, --concurrency, 1, --without-mingle]
    depends_on: [redis]
    stop: {grace: 1m}                       # Time for the current task to finish
