---
# Patches the guests of any inventory in a rollout, a canary first. Each guest gets a snapshot or backup, service
# restarts and a health check, and is restored if the check fails. All other hosts are skipped.
#
#   ansible-playbook nanny.ops.patch --inventory nanny.yml [--check --diff] [-e careful=true]
#
# careful=true also reboots the guests that require it. Check mode makes a dry run on each guest. The play fails if the
# report needs attention, if a guest cannot be identified, or if no guest can be patched, unless all are excluded.
#
# Even a skipped task costs a process for each host. So the first play runs each task once, and chooses the hosts of the
# next two plays.
- name: Find the guests
  # Ansible skips a play without hosts, and succeeds. On localhost, a task refuses the empty selection.
  hosts: >-
    {{ patch_hosts | default('all') if query('ansible.builtin.inventory_hostnames', patch_hosts | default('all'))
       else 'localhost' if ansible_limit is undefined
       else undef('Nothing was patched, because no host is selected. Check the inventory (-i) and patch_hosts.') }}
  gather_facts: false
  tasks:
    - name: Check the facts before each task  # noqa: run-once[task]
      when: lookup('nanny.ops.check_facts')
      run_once: true
      block:
        - name: Find the guests
          ansible.builtin.import_tasks: tasks/find_guests.yml

- name: Make dry runs
  # The intersection drops what an earlier import of this playbook has chosen, if --limit has skipped the first play.
  hosts: >-
    {{ lookup('nanny.ops.host_variables', 'localhost').patch_dry_run_hosts | default([])
       | select('in', query('ansible.builtin.inventory_hostnames', patch_hosts | default('all')))
       | join(',') or '!all' }},
  max_fail_percentage: 0
  gather_facts: false
  module_defaults:
    group/nanny.ops.nanny:
      token_file: "{{ lookup('nanny.ops.token_file') }}"
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: List the updates of each guest
          nanny.ops.order:
            url: "{{ patch_plane.url | default(omit) }}"
            ca_file: "{{ patch_plane.ca_file | default(omit, true) }}"
            validate_certs: "{{ patch_plane.validate_certs | default(omit) }}"
            agent_id: "{{ patch_matches[inventory_hostname].guest.agent_id }}"
            vmid: "{{ patch_matches[inventory_hostname].guest.vmid }}"
            mode: dry-run
          module_defaults:
            nanny.ops.order: "{{ patch_options.dry_runs[inventory_hostname] }}"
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

        - name: Show the updates
          ansible.builtin.debug:
            msg: "{{ patch_order.msg.splitlines() }}"

- name: Patch
  hosts: >-
    {{ lookup('nanny.ops.host_variables', 'localhost').patch_rollout_hosts | default([])
       | select('in', query('ansible.builtin.inventory_hostnames', patch_hosts | default('all')))
       | join(',') or '!all' }},
  gather_facts: false
  module_defaults:
    group/nanny.ops.nanny:
      token_file: "{{ lookup('nanny.ops.token_file') }}"
  tasks:
    - name: Check the facts before each task  # noqa: run-once[task]
      when: lookup('nanny.ops.check_facts')
      run_once: true
      block:
        - name: Patch with snapshot, health check and rollback
          ansible.builtin.import_tasks: tasks/run_rollout.yml

# This comes last, so that one wrong entry in the inventory does not keep updates from the other guests.
- name: Check the inventory
  hosts: "{{ patch_hosts | default('all') }}"
  gather_facts: false
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Check that all guests were identified  # noqa: run-once[task]
          ansible.builtin.assert:
            that: patch_unidentified == []
            fail_msg: "{{ ['These hosts were not patched.'] + patch_unidentified | map('join', ': ') }}"
            quiet: true
          vars:
            patch_unidentified: >-
              {{ patch_matches.values() | selectattr('needs_attention') | items2dict('host', 'reason') | dictsort }}
          run_once: true
