---
# The name of the cluster, and the inventory group of all its hosts.
holdfast_cluster: prod
holdfast_group: holdfast

# The path of the Debian package on the control node.
holdfast_package: holdfast.deb

# Settings for /etc/holdfast/holdfast.yaml, in addition to those of the package.
holdfast_configuration: {}

# The contents of files that the configuration names, such as a password, by their names in /etc/holdfast.
# Only the agent can read them.
holdfast_files: {}

# Whether this host only votes. It gets no application files.
holdfast_witness: false

# A backup on the control node, or 'store' for the data in the external store. It is used only if
# no host has a cluster.
holdfast_restore: ""

# Each application has these fields:
#   name      Its user, and the name of its directories in /opt and /etc
#   version   The name of its release directory, /opt/NAME/VERSION
#   source    The directory on the control node with the files of that release
#   env       The variables for its environment file in /etc/NAME
#   jobs      The template of its jobs file. It can use the variables application, release and env_file.
holdfast_applications: []
