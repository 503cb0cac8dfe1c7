---
- name: Create the user of {{ application.name }}
  ansible.builtin.user:
    name: "{{ application.name }}"
    system: true
    create_home: false
    shell: /usr/sbin/nologin

- name: Create the directories of {{ application.name }}
  ansible.builtin.file:
    path: "{{ item }}/{{ application.name }}"
    state: directory
    owner: root
    group: "{{ application.name }}"
    mode: "0750"
  loop: [/etc, /opt]

# A release never changes and is never deleted, so that a rollback can return to it.
- name: Look for the release of {{ application.name }}
  ansible.builtin.stat:
    path: "{{ holdfast_release }}"
  register: holdfast_existing

- name: Install the release of {{ application.name }}
  ansible.builtin.include_tasks: release.yaml
  when: not holdfast_existing.stat.exists

- name: Write the environment file of {{ application.name }}
  ansible.builtin.template:
    src: env.j2
    dest: "{{ holdfast_env_file }}"
    owner: root
    group: "{{ application.name }}"
    mode: "0640"
  no_log: true
