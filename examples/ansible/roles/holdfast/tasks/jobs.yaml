---
- name: Apply the jobs through the first prepared host
  run_once: true  # noqa: run-once[task]
  delegate_to: "{{ (prepared | map(attribute='inventory_hostname') | list + [inventory_hostname]) | first }}"
  vars:
    prepared: "{{ groups[holdfast_group] | map('extract', hostvars) | selectattr('holdfast_self', 'defined') | list }}"
    others: >-
      {{ (holdfast_cluster_hosts.stdout | from_json).hosts | rejectattr('state', '==', 'removed')
      | rejectattr('host', 'in', prepared | map(attribute='holdfast_self.host') | list) | list }}
    servers: "{{ others | rejectattr('is_witness', 'defined') | list }}"
    running: "{{ servers | selectattr('state', '==', 'up') | map(attribute='host') | list }}"
  # With --check, there may be no cluster yet.
  when: prepared | length > 0 or not ansible_check_mode
  block:
    - name: Require a host
      ansible.builtin.assert:
        that: prepared | length > 0
        fail_msg: No host is reachable, so nothing was changed.
        quiet: true

    - name: List the hosts of the cluster
      ansible.builtin.command: timeout 10 holdfast hosts --json
      register: holdfast_cluster_hosts
      changed_when: false
      check_mode: false

    - name: Report the servers that this run has not prepared
      ansible.builtin.debug:
        msg: >-
          {{ 'No jobs were applied, because this run has not reached' if running else 'This run has not reached' }}
          {{ (running or servers | map(attribute='host')) | join(', ') }}. Run the playbook for all hosts
          as soon as they are reachable.
      when: servers | length > 0
      failed_when: running | length > 0 and ansible_limit is not defined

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
        release: "{{ holdfast_release }}"
        env_file: "{{ holdfast_env_file }}"
      # Ansible prints the item of a loop, and an application has secrets.
      loop: "{{ range(holdfast_applications | length) | list }}"
      loop_control:
        label: "{{ application.name }}"
      when: running | length == 0
      # With --check, the command only compares.
      check_mode: false
      register: holdfast_apply
      changed_when: holdfast_apply.rc == 2
      failed_when: holdfast_apply.rc not in [0, 2]
