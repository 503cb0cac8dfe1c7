---
- name: Remove an incomplete release of {{ application.name }}
  ansible.builtin.file:
    path: "{{ holdfast_new_release }}"
    state: absent

- name: Copy the release of {{ application.name }}
  ansible.builtin.copy:
    src: "{{ application.source }}/"
    dest: "{{ holdfast_new_release }}/"
    mode: preserve
    directory_mode: "0700"

- name: Compute the checksum of the release
  ansible.builtin.shell: cd {{ holdfast_new_release | quote }} && {{ holdfast_checksum }}
  register: holdfast_own_checksum
  changed_when: false

- name: Look for this version on the other hosts
  ansible.builtin.shell: cd {{ holdfast_release | quote }} && {{ holdfast_checksum }}
  delegate_to: "{{ item }}"
  loop: "{{ groups[holdfast_group] | difference([inventory_hostname]) }}"
  register: holdfast_other_checksums
  ignore_unreachable: true
  failed_when: false
  changed_when: false

# After a rollback, the source can still have the files of the later version.
- name: Require the same files as on the other hosts
  ansible.builtin.assert:
    that: others | length == 0
    fail_msg: >-
      {{ holdfast_release }} has other files on {{ others | join(', ') }} than {{ application.source }} has.
      Put the files of that version there, or choose a new version.
    quiet: true
  vars:
    others: >-
      {{ holdfast_other_checksums.results | default([]) | selectattr('rc', 'defined') | selectattr('rc', '==', 0)
      | rejectattr('stdout', '==', holdfast_own_checksum.stdout) | map(attribute='item') | list }}
  when: not ansible_check_mode

# The application can read its files, but cannot change them.
- name: Complete the release of {{ application.name }}
  ansible.builtin.shell: |
    set -e
    chown -R root:"$GROUP" "$NEW"
    chmod -R u=rwX,g=rX,o=,a-s "$NEW"
    sync -f "$NEW"
    mv -T "$NEW" "$RELEASE"
  environment:
    GROUP: "{{ application.name }}"
    NEW: "{{ holdfast_new_release }}"
    RELEASE: "{{ holdfast_release }}"
  changed_when: true
