---
- name: Prepare one host at a time
  hosts: holdfast
  become: true
  serial: 1
  gather_facts: false
  roles:
    - holdfast

- name: Apply the jobs once all hosts have their files
  hosts: holdfast
  become: true
  gather_facts: false
  tasks:
    - name: Apply the jobs
      ansible.builtin.include_role:
        name: holdfast
        tasks_from: jobs
