---
# Revokes the agents, removes them with their access to Proxmox VE, and lists what remains. It takes the inventory of
# nanny.ops.site, and can be repeated after an interruption.
#
#   ansible-playbook nanny.ops.uninstall --inventory site.inventory.yml [--limit pve2] [--check]
#
# The control plane stays, unless control_plane_state is absent (keeps its data) or purged (deletes its data).
- name: Inventory
  hosts: all:localhost # so that the check also runs without an inventory, and with --limit
  gather_facts: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Check the groups
          ansible.builtin.assert:
            that: groups['nodes'] is defined
            fail_msg: Give the inventory of nanny.ops.site (-i), which has the hosts with an agent in the group nodes.
            quiet: true
          run_once: true # noqa: run-once[task]

- name: Remove the agents
  hosts: nodes
  gather_facts: false
  vars:
    agent_state: purged
    proxmox_access_state: absent
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Remove the agent and its access
          ansible.builtin.import_tasks: tasks/remove_agent.yml

        - name: Say how to remove the control plane
          ansible.builtin.debug:
            msg:
              - The control plane was not removed. To delete it with its history and backups, and the token file, run
              - >-
                ansible-playbook nanny.ops.uninstall
                {{ ansible_inventory_sources | map('quote') | map('regex_replace', '^', '-i ') | join(' ') }}
                -e control_plane_state=purged
          run_once: true
          when:
            - groups['control_plane'] | default([]) | length > 0
            - lookup('nanny.ops.host_variables', groups['control_plane'] | first).control_plane_state
              | default('present') == 'present'
            - site_plane_found.stdout | default('unknown') != ''

- name: Remove the control plane, if that was asked for
  hosts: "{{ 'control_plane' if 'control_plane' in groups else '!all' }}"
  gather_facts: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Remove the control plane
          ansible.builtin.import_tasks: tasks/remove_control_plane.yml
          when: control_plane_state | default('present') != 'present'
