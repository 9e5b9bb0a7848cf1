---
# Removes the agent of a node, as agent_state and proxmox_access_state say. Each step deletes only what no earlier step
# needs, so that a run can be repeated after an interruption.
- name: Note that the removal has begun
  ansible.builtin.set_fact:
    site_is_removed: false
    site_removes_access: >-
      {{ inventory_hostname in groups['proxmox'] | default([])
         and proxmox_access_state | default('present') == 'absent' }}

- name: Check for a Proxmox VE login before anything is removed
  ansible.builtin.import_tasks: check_proxmox_login.yml
  when: site_removes_access

- name: Wait for open runs
  ansible.builtin.include_role:
    name: nanny.ops.agent
    tasks_from: open_runs

- name: Revoke the agent
  ansible.builtin.import_tasks: revoke_agent.yml

- name: Stop the agent
  ansible.builtin.include_role:
    name: nanny.ops.agent
    tasks_from: stop

- name: Remove the Proxmox VE tokens, users and roles
  ansible.builtin.include_role:
    name: nanny.ops.proxmox_access
  when: site_removes_access

- name: Remove the agent
  ansible.builtin.include_role:
    name: nanny.ops.agent
    tasks_from: absent

- name: Check for Proxmox VE
  ansible.builtin.stat:
    path: /etc/pve/local
  register: site_pve
  when: agent_state == "purged" and not site_removes_access

- name: Say that the API tokens remain
  ansible.builtin.debug:
    msg: >-
      The node's Proxmox VE tokens were not removed. To remove them, put the node into the group proxmox, and run
      nanny.ops.uninstall with --limit {{ inventory_hostname }}.
  when: site_pve.stat.exists | default(false)

- name: Say how to revoke the agent later
  ansible.builtin.debug:
    msg: >-
      The agent was not revoked, because this run could not sign in to a control plane that knows it. If the control
      plane still exists, run there: nanny-ops agent revoke {{ agent_to_revoke }}
  when:
    - agent_to_revoke != ""
    - agent_revocation.agent is not defined
    - not ansible_check_mode

- name: Note that the removal is complete
  ansible.builtin.set_fact:
    site_is_removed: true
