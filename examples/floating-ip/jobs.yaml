version: 1
set: floating-ip
jobs:
  web:
    description: A web server with a floating IP address
    address: 192.0.2.10/24                  # An unused address in the hosts' subnet
    command: [python3, -m, http.server, --bind, 192.0.2.10, "8000"]
    directory: /srv/www
    ready: {http: {port: 8000}}
