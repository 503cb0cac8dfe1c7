---
- name: Require all hosts
  ansible.builtin.debug:
    msg: The jobs are not applied, because some hosts of the group may lack their files. Run without --limit.
  when: groups[holdfast_group] | difference(ansible_play_hosts) | length > 0
  run_once: true  # noqa: run-once[task]

- name: Apply the jobs files that differ from the cluster
  ansible.builtin.shell:
    cmd: |
      jobs=$(cat)
      printf '%s\n' "$jobs" | holdfast diff - --set "$SET" --prune
      status=$?
      [ $status = 2 ] && [ "$MODE" = apply ] || exit $status
      printf '%s\n' "$jobs" | holdfast apply - --set "$SET" --prune --yes --auto-revert && exit 2
    stdin: "{{ lookup('ansible.builtin.template', application.jobs) }}"
  environment:
    SET: "{{ application.name }}"
    MODE: "{{ ansible_check_mode | ternary('check', 'apply') }}"
  vars:
    application: "{{ holdfast_applications[item] }}"
    release: /opt/{{ application.name }}/{{ application.version }}
    env_file: /etc/{{ application.name }}/env
    env_checksum: "{{ application.env | default({}) | dictsort | to_json | hash('sha256') }}"
  # Ansible prints the item of a loop, and an application has secrets.
  loop: "{{ range(holdfast_applications | length) | list }}"
  loop_control:
    label: "{{ application.name }}"
  when: groups[holdfast_group] | difference(ansible_play_hosts) | length == 0
  run_once: true  # noqa: run-once[task]
  # With --check, the command only compares. It needs a cluster for that.
  check_mode: "{{ ansible_check_mode and holdfast_membership.stdout != 'member' }}"
  register: holdfast_apply
  changed_when: holdfast_apply.rc == 2
  failed_when: holdfast_apply.rc not in [0, 2]
