---
# The cluster's state in PostgreSQL. Pass this file with a second -i, after inventory.yaml. Two hosts are enough.
holdfast:
  vars:
    holdfast_configuration:
      advertise: "{{ ansible_host }}:7411"
      engine:
        postgresql:
          url: postgresql://holdfast@10.88.0.9/ops?sslmode=verify-full&sslrootcert=/etc/holdfast/db-ca.pem
          password_file: /etc/holdfast/db-password
    holdfast_files:
      db-ca.pem: "{{ lookup('ansible.builtin.file', 'db-ca.pem') }}"
      # Keep real secrets in Ansible Vault.
      db-password: battery staple
