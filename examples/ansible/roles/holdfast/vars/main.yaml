---
holdfast_package_configuration:
  listen: 0.0.0.0:7411
  users: any
  user: holdfast-jobs
  data: /var/lib/holdfast
  logs: /var/log/holdfast
  socket: /run/holdfast/holdfast.sock
  guard_socket: /run/holdfast-guard/guard.sock

# Prints "member" or "none". It fails if the host may belong to a cluster but does not say so.
holdfast_membership_check: |
  [ -n "$(ls -A /var/lib/holdfast 2>/dev/null | grep -vx lost+found)" ] ||
    systemctl is-enabled --quiet holdfast 2>/dev/null || { echo none; exit; }
  status=$(timeout 4 holdfast status --json)
  case $status in
  *'"cluster" : "{{ holdfast_cluster }}"'*) echo member ;;
  *'"cluster" : ""'*) echo none ;;
  *)
    echo "this host has data, but its agent is down or is not in the cluster {{ holdfast_cluster }}" >&2
    exit 1 ;;
  esac
