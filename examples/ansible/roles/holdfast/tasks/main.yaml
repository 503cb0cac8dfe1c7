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

- name: Connect to the host
  ansible.builtin.ping:
  register: holdfast_ping
  ignore_unreachable: true

# Otherwise one host that is down would end the run for all.
- name: Skip the host if it is unreachable
  ansible.builtin.meta: end_host
  when: holdfast_ping is unreachable

- name: Share the salt for the names of environment files
  ansible.builtin.include_tasks: salt.yaml
  when: holdfast_applications | length > 0

# A host can get jobs as soon as it has joined, so their files come first.
- name: Install the applications
  ansible.builtin.include_tasks: application.yaml
  vars:
    application: "{{ holdfast_applications[holdfast_index] }}"
  # Ansible prints the item of a loop, and an application has secrets.
  loop: "{{ range(holdfast_applications | length) | list }}"
  loop_control:
    loop_var: holdfast_index
  when: not holdfast_witness | bool

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ holdfast_package }}"
    dest: /var/cache/holdfast.deb
    mode: "0644"

- name: Check whether the package or the configuration changes
  ansible.builtin.shell:
    cmd: |
      [ "$(dpkg-deb -f /var/cache/holdfast.deb Version)" = "$(dpkg-query -W -f '${Version}' holdfast)" ] &&
        [ "$(cat)" = "$(cat /var/cache/holdfast-applied.yaml)" ]
    stdin: "{{ holdfast_configuration_text }}"
  register: holdfast_comparison
  failed_when: false
  changed_when: false

# A host without a working agent is exempt, so that --limit can repair it.
- name: Require that the other voters are up before the agent restarts
  when: not ansible_check_mode and holdfast_comparison.rc != 0
  vars:
    down: >-
      {{ (holdfast_hosts.stdout | from_json).hosts | default([]) | selectattr('voter') | rejectattr('is_self')
      | rejectattr('state', '==', 'up') | map(attribute='host') | list }}
  block:
    - name: Wait for the other voters
      ansible.builtin.shell: hosts=$(timeout 4 holdfast hosts --json) && printf %s "$hosts" || echo '{}'
      register: holdfast_hosts
      until: down | length == 0
      retries: 5
      delay: 2
      changed_when: false
  rescue:
    - name: Refuse to restart the agent
      ansible.builtin.fail:
        msg: >-
          A new package or configuration restarts the agent, which could stop all jobs while {{ down | join(', ') }}
          is down. Bring that host back or remove it. To deploy meanwhile, keep the earlier package and configuration.

- name: Install the client library of PostgreSQL
  ansible.builtin.apt:
    name: libpq5
  when: holdfast_configuration.engine.postgresql is defined

- name: Install the package
  ansible.builtin.apt:
    deb: /var/cache/holdfast.deb
    allow_downgrade: true

- name: Write the files that the configuration names
  ansible.builtin.copy:
    content: "{{ holdfast_files[item] }}"
    dest: /etc/holdfast/{{ item }}
    owner: holdfast
    group: holdfast
    mode: "0400"
  loop: "{{ holdfast_files.keys() | list }}"
  no_log: true

- name: Write the host configuration
  ansible.builtin.copy:
    content: "{{ holdfast_configuration_text }}"
    dest: /etc/holdfast/holdfast.yaml
    owner: root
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

- name: Ask for the role of this host
  ansible.builtin.command: timeout 10 holdfast hosts --json
  register: holdfast_roles
  changed_when: false
  check_mode: "{{ ansible_check_mode and holdfast_membership.stdout != 'member' }}"

- name: Record that this host is prepared
  ansible.builtin.set_fact:
    holdfast_self: "{{ (holdfast_roles.stdout | from_json).hosts | selectattr('is_self') | first }}"
  when: holdfast_roles is not skipped

- name: Require the role of the inventory
  ansible.builtin.assert:
    that: holdfast_self.is_witness | default(false) == holdfast_witness | bool
    fail_msg: >-
      A host keeps the role with which it joined. Correct holdfast_witness, or run 'holdfast leave' on
      this host, and then the playbook.
    quiet: true
  when: holdfast_self is defined
