---
- name: Require one host at a time
  ansible.builtin.assert:
    that: ansible_play_batch | length == 1
    fail_msg: "Set 'serial: 1' in the play. Restarting several agents at once can stop all jobs."
    quiet: true

# The role would not recognize a member, and would create a second cluster.
- name: Require the paths of the package
  ansible.builtin.assert:
    that: holdfast_configuration.keys() | intersect(['data', 'socket', 'guard_socket']) | length == 0
    fail_msg: Remove data, socket and guard_socket from holdfast_configuration. Mount a disk at /var/lib/holdfast instead.
    quiet: true

# A host without a working agent is exempt, so that --limit can repair it.
- name: Require that the other voters are up
  ansible.builtin.shell: hosts=$(timeout 4 holdfast hosts --json) && printf %s "$hosts" || echo '{}'
  register: holdfast_hosts
  until: >-
    (holdfast_hosts.stdout | from_json).hosts | default([]) | selectattr('voter') | rejectattr('is_self')
    | rejectattr('state', '==', 'up') | list | length == 0
  retries: 5
  delay: 2
  changed_when: false
  check_mode: false

# A host can get jobs as soon as it has joined, so their files come first.
- name: Install the applications
  ansible.builtin.include_tasks: application.yaml
  vars:
    application: "{{ holdfast_applications[holdfast_index] }}"
  # Ansible prints the item of a loop, and an application has secrets.
  loop: "{{ range(holdfast_applications | length) | list }}"
  loop_control:
    loop_var: holdfast_index

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ holdfast_package }}"
    dest: /var/cache/holdfast.deb
    mode: "0644"

- name: Install the package
  ansible.builtin.apt:
    deb: /var/cache/holdfast.deb
    allow_downgrade: true

- name: Write the host configuration
  ansible.builtin.copy:
    content: "{{ holdfast_package_configuration | combine(holdfast_configuration) | to_nice_yaml }}"
    dest: /etc/holdfast/holdfast.yaml
    mode: "0644"
    validate: holdfast check %s

# Comparing the files, instead of using a handler, also completes an interrupted run.
- name: Restart the agent if it has another configuration
  ansible.builtin.shell: |
    cmp -s /etc/holdfast/holdfast.yaml /var/cache/holdfast-applied.yaml && exit 0
    systemctl try-restart holdfast-agent &&
      cp -v /etc/holdfast/holdfast.yaml /var/cache/holdfast-applied.yaml
  register: holdfast_restart
  changed_when: holdfast_restart.stdout | length > 0

- name: Check whether this host is a member
  ansible.builtin.shell: "{{ holdfast_membership_check }}"  # noqa: command-instead-of-shell
  register: holdfast_membership
  until: holdfast_membership.rc == 0
  retries: 8
  delay: 1
  changed_when: false
  check_mode: false

- name: Create or join the cluster
  ansible.builtin.include_tasks: join.yaml
  when: holdfast_membership.stdout != "member"

# The package installs successfully even if the new agent does not work.
- name: Wait until this host has a quorum and can run jobs
  ansible.builtin.command: timeout 4 holdfast status --json
  register: holdfast_status
  until: >-
    holdfast_status.rc in [0, 1] and holdfast_status.stdout != ''
    and (holdfast_status.stdout | from_json).session.state == 'open'
    and 'config-invalid' not in holdfast_status.stdout
  retries: 30
  delay: 1
  failed_when: false
  changed_when: false
  when: not ansible_check_mode
