---
# Rotates the credentials of agents: one node first, then growing batches. The old credential stays valid until the
# agent reports with the new one; if it does not, the old one is restored and the rotation stops.
#
#   ansible-playbook playbooks/rotate_tokens.yml --inventory nodes.yml
#
# Static tokens of agents are created and revoked here. Tokens of Proxmox VE are passed in (rotate_pve_token,
# rotate_pve_job_token), since nodes of a cluster share one: revoke the old one there when all nodes have the new one.
- name: Give agents new credentials
  hosts:
    - "{{ rotate_hosts | default(['agents', 'nanny_hosts', 'all'] | select('in', groups) | first) }}"
    - "&all" # excludes the implicit localhost, which a pattern may name
  serial: "{{ rotate_batches | default([1, '10%', '25%']) }}"
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Check whether the agent uses a static token
          ansible.builtin.stat:
            path: /etc/credstore/nanny-agent.token
            get_checksum: false
          register: rotate_static

        - name: Rotate the static token
          ansible.builtin.include_tasks: tasks/agent_token.yml
          when: rotate_static.stat.exists

        - name: Install the new read-only Proxmox VE token
          ansible.builtin.include_tasks: tasks/credential.yml
          when: rotate_pve_token | default("") != ""
          vars:
            credential_path: /etc/credstore/nanny-agent.pve-token
            credential_secret: "{{ rotate_pve_token }}"

        - name: Install the new Proxmox VE token for jobs
          ansible.builtin.include_tasks: tasks/credential.yml
          when: rotate_pve_job_token | default("") != ""
          vars:
            credential_path: /etc/nanny-ops/pve-job-token
            credential_secret: "{{ rotate_pve_job_token }}"
