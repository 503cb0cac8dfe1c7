---
# Two servers and a witness. Pass this file with a second -i, after inventory.yaml.
holdfast:
  hosts:
    h3: {holdfast_witness: true}
  children:
    servers:
      hosts: {h1: {}, h2: {}}
      vars:
        holdfast_configuration:
          advertise: "{{ ansible_host }}:7411"
          # The witness can run commands on the servers as every user that they allow.
          users: [holdfast-jobs, billing]
          allow: {root: false}
