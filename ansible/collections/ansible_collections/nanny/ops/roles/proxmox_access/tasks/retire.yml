---
- name: Check the facts before each task
  when: lookup('nanny.ops.check_facts')
  block:
    - name: Restart the agent and its helper with the new tokens
      ansible.builtin.command:
        argv: [systemctl, try-restart, "{{ item }}"]
      loop: [nanny-agent-helper.service, nanny-agent.service]
      register: proxmox_access_restart
      changed_when: proxmox_access_restart.rc == 0
      failed_when: proxmox_access_restart.rc not in [0, 5] # 5: the agent is not installed

    # A job keeps the token with which it has started.
    - name: List the running jobs
      ansible.builtin.command:
        argv: [systemctl, list-units, "--state=active,activating", --plain, --no-legend, "nanny-job*"]
      register: proxmox_access_running
      changed_when: false # read-only

    - name: Report that the former tokens stay
      ansible.builtin.debug:
        msg: A job is running, so the former API tokens stay. The next run of this playbook removes them.
      when: proxmox_access_running.stdout | length > 0

    - name: Remove the former tokens, and the users and roles that no node uses
      ansible.builtin.include_tasks: access.yml
      loop: "{{ proxmox_access_kinds.values() | selectattr('state', '==', 'present') }}"
      loop_control:
        loop_var: proxmox_access_wanted
        label: "{{ proxmox_access_wanted.purpose }}"
      vars:
        proxmox_access_kind: "{{ proxmox_access_wanted | combine({'state': 'retired'}) }}"
      when: proxmox_access_running.stdout | length == 0
