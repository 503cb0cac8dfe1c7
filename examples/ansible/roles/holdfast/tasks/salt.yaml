---
# The first host of a run chooses the salt for all. It asks the whole group, even with --limit.
- name: Choose the salt
  when: holdfast_salts | length == 0
  no_log: true
  block:
    - name: Look for the salt
      ansible.builtin.command: cat {{ holdfast_salt_file }}
      delegate_to: "{{ item }}"
      loop: "{{ groups[holdfast_group] }}"
      register: holdfast_found
      ignore_unreachable: true
      failed_when: false
      changed_when: false
      check_mode: false

    - name: Use that salt, or a new one
      ansible.builtin.set_fact:
        holdfast_salt: >-
          {{ holdfast_found.results | map(attribute='stdout', default='') | select | first
          | default(lookup('ansible.builtin.password', '/dev/null chars=ascii_letters length=32')) }}

- name: Keep the salt on this host
  ansible.builtin.copy:
    content: "{{ holdfast_salts[0] }}"
    dest: "{{ holdfast_salt_file }}"
    owner: root
    mode: "0400"
  when: not holdfast_witness | bool
  no_log: true
