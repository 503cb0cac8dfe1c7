# Holdfast host configuration. See 'man holdfast.yaml' for all settings.
# This file must be writable only by root. Otherwise no job starts.
# To apply a change, run 'holdfast check /etc/holdfast/holdfast.yaml', and then
# 'systemctl restart holdfast-agent'. Jobs keep running.

# This host's name in the cluster. Default: the hostname at the time of 'holdfast init' or 'join'.
#name: h1

# Labels for job placement ('hosts: {require: …}'). Voters are spread across 'zone' values.
#labels: {zone: a}

# The address for connections from other hosts. 0.0.0.0 means all IPv4 and IPv6 addresses.
listen: 0.0.0.0:7411

# The address at which the other hosts reach this one. Default: detected automatically.
#advertise: 203.0.113.7:7411

# The users that jobs can run as, and the default for jobs that do not set 'user'.
users: any
user: holdfast-jobs

data: /var/lib/holdfast
logs: /var/log/holdfast
socket: /run/holdfast/holdfast.sock
guard_socket: /run/holdfast-guard/guard.sock
