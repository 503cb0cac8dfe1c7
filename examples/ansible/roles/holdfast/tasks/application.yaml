---
- name: Create the user of {{ application.name }}
  ansible.builtin.user:
    name: "{{ application.name }}"
    system: true
    create_home: false
    shell: /usr/sbin/nologin

- name: Create the directories of {{ application.name }}
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0755"
  loop:
    - /etc/{{ application.name }}
    - /opt/{{ application.name }}/{{ application.version }}

# Earlier releases stay, so that 'holdfast undo' can return to them.
- name: Copy the release of {{ application.name }}
  ansible.builtin.copy:
    src: "{{ application.source }}/"
    dest: /opt/{{ application.name }}/{{ application.version }}/
    mode: "0755"
    directory_mode: "0755"

- name: Write the environment file of {{ application.name }}
  ansible.builtin.copy:
    content: |
      {% for name, value in application.env | default({}) | dictsort %}
      {{ name }}="{{ value | string | regex_replace('([\\"$`])', '\\\1') }}"
      {% endfor %}
    dest: /etc/{{ application.name }}/env
    group: "{{ application.name }}"
    mode: "0640"
  no_log: true
