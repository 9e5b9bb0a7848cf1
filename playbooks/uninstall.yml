---
# Removes the agent from nodes, with its settings and identity, and revokes it.
#
#   ansible-playbook playbooks/uninstall.yml --inventory nodes.yml --limit pve3
- name: Remove the agent
  hosts:
    - "{{ uninstall_hosts | default('all') }}"
    - "&all" # excludes the implicit localhost, which a pattern may name
  gather_facts: false
  roles:
    - role: nanny.ops.agent
      when: lookup('nanny.ops.check_facts')
      agent_state: purged
