---
# Patches the guests of any inventory in a rollout, a canary first. Each guest gets a snapshot or backup, service
# restarts and a health check, and is restored if the check fails. All other hosts are skipped.
#
#   ansible-playbook nanny.ops.patch --inventory nanny.yml [--check --diff] [-e careful=true]
#
# careful=true also reboots the guests that require it. Check mode makes a dry run on each guest. The play fails if the
# report needs attention, if a guest cannot be identified, or if no guest can be patched, unless all are excluded.
- name: Patch
  # Ansible skips a play without hosts, and succeeds. On localhost, a task refuses the empty selection.
  hosts: >-
    {{ patch_hosts | default('all') if query('ansible.builtin.inventory_hostnames', patch_hosts | default('all'))
       else 'localhost' if ansible_limit is undefined
       else undef('Nothing was patched, because no host is selected. Check the inventory (-i) and patch_hosts.') }}
  max_fail_percentage: 0
  gather_facts: false
  vars:
    patch_target: "{{ patch_matches[inventory_hostname].guest }}"
    patch_is_dry: "{{ ansible_check_mode or patch_mode | default('apply') == 'dry-run' }}"
    patch_out: "{{ patch_exclude | default([]) }}"
    patch_held: "{{ patch_holds | default([]) | map(attribute='name') | list }}"
    patch_left: "{{ (patch_out.split(',') if patch_out is string else patch_out) + patch_held }}"
  module_defaults:
    group/nanny.ops.nanny:
      token_file: "{{ lookup('nanny.ops.token_file') }}"
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Find the guests
          ansible.builtin.include_tasks: tasks/find_guests.yml

        - name: List the updates of each guest
          nanny.ops.order:
            url: "{{ patch_plane.url | default(omit) }}"
            ca_file: "{{ patch_plane.ca_file | default(omit, true) }}"
            validate_certs: "{{ patch_plane.validate_certs | default(omit) }}"
            agent_id: "{{ patch_target.agent_id }}"
            vmid: "{{ patch_target.vmid }}"
            mode: dry-run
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
          delegate_to: localhost
          vars:
            ansible_become: false
            ansible_connection: local
            ansible_pipelining: true
            ansible_python_interpreter: "{{ ansible_playbook_python }}"
            ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
            ansible_shell_executable: /bin/sh
            ansible_shell_type: sh
          register: patch_order
          # A guest that an admin has excluded must not end the play for the other guests.
          failed_when: patch_order is failed and patch_order.details.kept_by | default("") != "admin"
          when: patch_is_dry

        - name: Show the updates
          ansible.builtin.debug:
            msg: "{{ patch_order.msg.splitlines() }}"
          when: patch_is_dry

        - name: Patch with snapshot, health check and rollback
          ansible.builtin.include_tasks: tasks/run_rollout.yml
          when: not patch_is_dry

        # This comes last, so that one wrong entry in the inventory does not keep updates from the other guests.
        - name: Check that all guests were identified  # noqa: run-once[task]
          ansible.builtin.assert:
            that: patch_unidentified == []
            fail_msg: "{{ ['These hosts were not patched.'] + patch_unidentified | map('join', ': ') }}"
            quiet: true
          vars:
            patch_unidentified: >-
              {{ patch_matches.values() | selectattr('needs_attention') | items2dict('host', 'reason') | dictsort }}
          run_once: true
