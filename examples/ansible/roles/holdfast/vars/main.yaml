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

holdfast_configuration_text: "{{ holdfast_package_configuration | combine(holdfast_configuration) | to_nice_yaml }}"

holdfast_release: /opt/{{ application.name }}/{{ application.version }}
holdfast_new_release: /opt/{{ application.name }}/.new

# Other secrets get another file. That restarts the jobs, a rollback returns to the earlier secrets, and
# a host that has missed a deployment cannot run the jobs with outdated ones.
# The name is part of the job's definition. Without the salt, a reader of a backup could test guesses of a password.
holdfast_env_file: >-
  /etc/{{ application.name }}/env.{{
  ([holdfast_salts[0], application.env | default({}) | dictsort] | to_json | hash('sha256'))[:12] }}
holdfast_salt_file: /etc/holdfast-env-salt
holdfast_salts: >-
  {{ groups[holdfast_group] | map('extract', hostvars) | selectattr('holdfast_salt', 'defined')
  | map(attribute='holdfast_salt') | list }}

# Prints a checksum of the files in the current directory.
holdfast_checksum: find . -type f -print0 | LC_ALL=C sort -z | xargs -0r sha256sum | sha256sum
