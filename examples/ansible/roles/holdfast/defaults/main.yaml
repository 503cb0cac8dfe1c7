---
# The name of the cluster, and the inventory group of all its hosts.
holdfast_cluster: prod
holdfast_group: holdfast

# The path of the Debian package on the control node.
holdfast_package: holdfast.deb

# Settings for /etc/holdfast/holdfast.yaml, in addition to those of the package.
holdfast_configuration: {}

# Each application has these fields:
#   name      Its user, and the name of its directories in /opt and /etc
#   version   The name of its release directory, /opt/NAME/VERSION
#   source    The directory on the control node with the files of that release
#   env       The variables for /etc/NAME/env
#   jobs      The template of its jobs file. It can use the variables application, release,
#             env_file and env_checksum.
holdfast_applications: []
