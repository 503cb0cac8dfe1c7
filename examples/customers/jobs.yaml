version: 1
set: customers
jobs:
  customer@:
    command: [/opt/shop/worker]
    max_instances: 5000
    socket: {idle_timeout: 10m}
