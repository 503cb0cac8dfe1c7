version: 1
set: projects
jobs:
  project@:
    command: [/opt/projects/serve]
    user: projects
    env: {PROJECTS: /srv/projects}
    max_instances: 1000
    socket: {idle_timeout: 10m}
