---
holdfast:
  hosts:
    h1: {ansible_host: 10.88.0.1}
    h2: {ansible_host: 10.88.0.2}
    h3: {ansible_host: 10.88.0.3}
  vars:
    holdfast_cluster: prod
    holdfast_package: holdfast.deb
    holdfast_configuration:
      advertise: "{{ ansible_host }}:7411"
    holdfast_applications:
      - name: billing
        version: "1.0"
        source: billing/release
        jobs: billing/jobs.yaml.j2
        # Keep real secrets in Ansible Vault.
        env:
          DB_PASSWORD: correct horse
