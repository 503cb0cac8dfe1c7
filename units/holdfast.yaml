# The Holdfast host of this machine; 'man holdfast.yaml' tells what can stand here.
# After a change: systemctl restart holdfast-agent (no job notices).

# Its name in the cluster; without it, that of the machine.
#name: h1

# For 'hosts: {require: …}' in jobs, and to spread votes over zones.
#labels: {zone: a}

# Where the other hosts reach this one. With 0.0.0.0 they are told the address that leads here.
listen: 0.0.0.0:7411

# Users that jobs may run as, and the one of those that name none.
users: any
user: holdfast-jobs

data: /var/lib/holdfast
logs: /var/log/holdfast
socket: /run/holdfast/holdfast.sock
guard_socket: /run/holdfast-guard/guard.sock
