version: 1
set: nginx
jobs:
  web:
    description: nginx on port 80
    command: [nginx, -c, /etc/nginx/web.conf]
    # No process runs as root. The capability allows ports below 1024.
    user: www-data
    capabilities: [net_bind_service]
    protect: [system, home, privileges]
    ulimits: {nofile: 4096}
    runtime_directory: web
    # nginx becomes a daemon. Holdfast follows the process that this file names.
    pid_file: /run/web/nginx.pid
    pre_start: [nginx, -t, -q, -c, /etc/nginx/web.conf]
    ready: {http: {path: /, port: 80}}
    health: {http: {path: /, port: 80}}
    # With a plain HUP, a reload would seem to succeed although the configuration is invalid.
    reload: 'nginx -t -q -c /etc/nginx/web.conf && kill -HUP "$MAINPID"'
    stop: {signal: QUIT, grace: 30s}        # Finish the current requests.
