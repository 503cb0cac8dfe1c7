version: 1
set: container
jobs:
  hello:
    description: A web server in a rootless container
    user: hello
    container:
      image: localhost/hello
      volumes: ["/srv/www:/www:ro"]
      ports: [80]                           # Connections to the job's port arrive here.
    port: 8080
    health: {http: /}
