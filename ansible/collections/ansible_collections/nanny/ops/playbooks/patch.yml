---
# Installs pending updates on the hosts of the inventory. By default it takes no snapshot or backup and runs no health
# check, so a failed patch cannot be rolled back. One host is patched first, then growing batches: through the node's
# agent if there is one, otherwise over Ansible's connection. Check mode makes a dry run on each host.
#
#   ansible-playbook nanny.ops.patch --inventory nanny.yml -e careful=true
#
# careful=true patches the guests of any inventory in a rollout, a canary first. Each guest gets a snapshot or backup, a
# reboot if required, a health check, and a rollback if the health check fails. All other hosts are skipped. The play
# fails if the report needs attention, if a guest cannot be identified, or if no host is a guest.
#
# patch_careful=true keeps the batches. For a patch through an agent, it adds only a snapshot or backup of a guest,
# service restarts, the health check, and a rollback if a service fails.
- name: Patch
  # No task could refuse an empty selection: Ansible skips a play without hosts, and succeeds.
  hosts: >-
    {{ patch_hosts | default('all')
       if not careful | default(false) | bool
          or query('ansible.builtin.inventory_hostnames', patch_hosts | default('all'))
       else undef('Nothing was patched, because no host is selected. Check the inventory (-i) and patch_hosts.') }}
  serial: "{{ '100%' if careful | default(false) | bool else patch_batches | default([1, '10%', '25%']) }}"
  max_fail_percentage: "{{ patch_max_fail_percentage | default(0) }}"
  gather_facts: false
  vars:
    patch_by_rollout: "{{ careful | default(false) | bool }}"
    patch_target: "{{ patch_matches[inventory_hostname].guest if patch_by_rollout else nanny | default({}) }}"
    patch_out: "{{ patch_exclude | default([]) }}"
    patch_held: "{{ patch_holds | default([]) | map(attribute='name') | list }}"
    patch_left: "{{ (patch_out.split(',') if patch_out is string else patch_out) + patch_held }}"
  module_defaults:
    group/nanny.ops.nanny:
      token_file: "{{ lookup('nanny.ops.token_file') }}"
  pre_tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Find the guests
          ansible.builtin.include_tasks: tasks/find_guests.yml
          when: patch_by_rollout

        # A module's own warning appears only after its patch.
        - name: Warn of a patch without a snapshot
          ansible.builtin.debug:
            msg: >-
              A patch of {{ inventory_hostname }} by this play has no snapshot or backup, and cannot be rolled back.
              To patch guests with a snapshot, run nanny.ops.night, or add -e careful=true and omit patch_protect.
          vars:
            patch_is_careful: "{{ patch_by_rollout or patch_careful | default(false) | bool }}"
            patch_asks_protection: "{{ patch_protect != 'none' if patch_protect is defined else patch_is_careful }}"
            patch_can_protect: >-
              {{ patch_target.agent_id | default('', true) != '' and patch_target.vmid | default(0, true) | int > 0 }}
          when:
            - patch_mode | default('apply') == 'apply'
            - not (patch_asks_protection and patch_can_protect)
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Patch through the agent
          nanny.ops.order:
            url: "{{ patch_connection.url | default(omit) }}"
            ca_file: "{{ patch_connection.ca_file | default(omit, true) }}"
            validate_certs: "{{ patch_connection.validate_certs | default(omit) }}"
            agent_id: "{{ patch_target.agent_id }}"
            vmid: "{{ patch_target.vmid | default(omit, true) }}"
            mode: "{{ 'dry-run' if patch_by_rollout else patch_mode | default('apply') }}"
            security_only: "{{ patch_security_only | default(omit) }}"
            only: "{{ patch_only | default(omit) }}"
            exclude: "{{ patch_left | default(omit, true) }}"
            script_args: "{{ patch_script_args | default(omit) }}"
            dist_upgrade: "{{ patch_dist_upgrade | default(omit) }}"
            autoremove: "{{ patch_autoremove | default(omit) }}"
            conffiles: "{{ patch_conffiles | default(omit) }}"
            repair: "{{ patch_repair | default(omit) }}"
            lock_timeout_seconds: "{{ patch_lock_timeout_seconds | default(omit) }}"
            timeout_seconds: "{{ patch_timeout_seconds | default(omit) }}"
            protect: "{{ patch_protect | default('prefer-snapshot' if patch_protects else omit) }}"
            backup_storage: "{{ '@auto' if patch_protects and patch_protect is undefined else omit }}"
            probes: "{{ [{'kind': 'services'}] if patch_careful | default(false) | bool else omit }}"
            restart_services: "{{ true if patch_careful | default(false) | bool else omit }}"
          delegate_to: localhost
          vars:
            ansible_become: false
            ansible_connection: local
            ansible_pipelining: true
            ansible_python_interpreter: "{{ ansible_playbook_python }}"
            ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
            ansible_shell_executable: /bin/sh
            ansible_shell_type: sh
            patch_connection: "{{ nanny_control_plane | default(patch_plane | default({})) }}"
            patch_protects: >-
              {{ patch_careful | default(false) | bool and patch_target.vmid | default(0, true) | int > 0 }}
          register: patch_order
          # A guest that an admin has excluded must not end the play for the other hosts.
          failed_when: patch_order is failed and patch_order.details.kept_by | default("") != "admin"
          when:
            - patch_target.agent_id | default("") != ""
            - not patch_by_rollout or ansible_check_mode

        - name: Report that the guest is excluded
          ansible.builtin.debug:
            msg: "{{ patch_order.msg }}"
          when: patch_order.details.kept_by | default("") == "admin"

        - name: Show the result
          ansible.builtin.debug:
            msg: "{{ patch_order.msg.splitlines() }}"
          when: patch_order.record is defined

        - name: Patch without an agent
          ansible.builtin.include_role:
            name: nanny.ops.patch
          when: nanny.agent_id | default("") == "" and not patch_by_rollout

        - name: Patch with snapshot, health check and rollback
          ansible.builtin.include_tasks: tasks/patch_carefully.yml
          when: patch_by_rollout
