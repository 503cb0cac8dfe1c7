---
# This asks the whole group, even with --limit.
- name: Look for a member of the cluster
  ansible.builtin.shell: "{{ holdfast_membership_check }}"  # noqa: command-instead-of-shell
  delegate_to: "{{ item }}"
  loop: "{{ groups[holdfast_group] }}"
  register: holdfast_others
  ignore_unreachable: true
  failed_when: false
  changed_when: false
  check_mode: false

- name: Sort the responses
  ansible.builtin.set_fact:
    holdfast_members: "{{ responses | selectattr('stdout', '==', 'member') | map(attribute='item') | list }}"
    holdfast_new_hosts: "{{ responses | selectattr('stdout', '==', 'none') | map(attribute='item') | list }}"
  vars:
    responses: "{{ holdfast_others.results | selectattr('stdout', 'defined') | list }}"

# A second cluster would run every job a second time.
- name: Require that no other host can have a cluster
  ansible.builtin.assert:
    that: holdfast_members | length > 0 or silent | length == 0
    fail_msg: >-
      No cluster was created, because these hosts may already have one: {{ silent | join(', ') }}.
      Make them reachable and start holdfast.service there, or remove them from the inventory.
    quiet: true
  vars:
    silent: "{{ groups[holdfast_group] | difference(holdfast_new_hosts) }}"

- name: Require a server before the witness
  ansible.builtin.assert:
    that: holdfast_members | length > 0 or not holdfast_witness | bool or ansible_check_mode
    fail_msg: A witness cannot create the cluster. List it after the servers in the inventory.
    quiet: true

- name: Create the cluster
  when: holdfast_members | length == 0
  block:
    - name: Copy the backup
      ansible.builtin.copy:
        src: "{{ holdfast_restore }}"
        dest: /var/cache/holdfast.backup
        mode: "0600"
      diff: false
      when: holdfast_restore not in ['', 'store']

    - name: Run holdfast init
      ansible.builtin.command:
        argv: "{{ ['holdfast', 'init', holdfast_cluster] + (['--from', source] if holdfast_restore else []) }}"
      vars:
        source: "{{ 'store' if holdfast_restore == 'store' else '/var/cache/holdfast.backup' }}"
      register: holdfast_init
      changed_when: true

    - name: Release the restored cluster, unless the old one answers
      ansible.builtin.command:
        argv: [holdfast, recover, --name, "{{ holdfast_cluster }}"]
      changed_when: true
      when: holdfast_restore != ''

    - name: Show the work that the restore has held
      ansible.builtin.debug:
        msg: "{{ holdfast_init.stderr_lines + holdfast_init.stdout_lines }}"
      when: holdfast_restore != '' and not ansible_check_mode
  always:
    - name: Delete the copy of the backup
      ansible.builtin.file:
        path: /var/cache/holdfast.backup
        state: absent
      when: holdfast_restore not in ['', 'store']

- name: Join the cluster
  when: holdfast_members | length > 0 and not ansible_check_mode
  block:
    - name: Create an invitation
      ansible.builtin.command: holdfast invite --for 5m
      delegate_to: "{{ (holdfast_members + [inventory_hostname]) | first }}"
      register: holdfast_invitation
      until: holdfast_invitation.rc == 0
      retries: 10
      delay: 2
      changed_when: true
      no_log: true

    # Ansible would log the invitation if it were an argument of the task.
    - name: Store the invitation
      ansible.builtin.copy:
        content: "{{ holdfast_invitation.stdout }}"
        dest: /run/holdfast-invitation
        mode: "0600"
      no_log: true

    - name: Use the invitation
      ansible.builtin.shell: >-
        timeout 120 holdfast join --wait {{ '--witness' if holdfast_witness | bool else '' }} </run/holdfast-invitation
      changed_when: true
  always:
    - name: Delete the invitation
      ansible.builtin.file:
        path: /run/holdfast-invitation
        state: absent
