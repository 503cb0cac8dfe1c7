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

- name: Create the cluster
  ansible.builtin.command:
    argv: [holdfast, init, "{{ holdfast_cluster }}"]
  when: holdfast_members | length == 0
  changed_when: true

- name: Join the cluster
  when: holdfast_members | length > 0 and not ansible_check_mode
  block:
    - name: Create an invitation
      ansible.builtin.command: holdfast invite --for 5m
      delegate_to: "{{ holdfast_members[0] }}"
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
      ansible.builtin.shell: timeout 120 holdfast join --wait </run/holdfast-invitation
      changed_when: true
  always:
    - name: Delete the invitation
      ansible.builtin.file:
        path: /run/holdfast-invitation
        state: absent
