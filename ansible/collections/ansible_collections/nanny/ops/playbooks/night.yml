---
# Patches all guests, a canary first. Each guest gets a snapshot or backup, a reboot if required, and a health check.
# After a failed health check, the updates are downgraded; a rollback is the last resort.
# The play prints the run report, and fails if the report needs attention.
# The playbook needs the token file of nanny.ops.site, or NANNY_URL, NANNY_TOKEN and, with a private CA,
# NANNY_CA_FILE.
#
#   ansible-playbook nanny.ops.night [--check] [-e night_guests=web1,102] [-e night_tags=web]
#
# Only night_guests and night_tags select guests. --limit and inventories are refused, because they would be ignored;
# the inventory of nanny.ops.site is accepted.
- name: Patch guests with snapshot, health check and rollback
  # No task could refuse a limit: Ansible skips a play whose host is left out, and succeeds.
  hosts: >-
    {{ 'localhost' if ansible_limit is undefined
       else undef('nanny.ops.night takes no --limit. Name the guests with -e night_guests=web1,db1.') }}
  gather_facts: false
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
    is_narrowed: "{{ night_guests is defined or night_tags is defined }}"
    guest_words: "{{ [night_guests | default([])] | flatten | join(',') | split(',') | map('trim') }}"
    has_vmids: "{{ guest_words | select('match', '[0-9]+$') | length > 0 }}"
  module_defaults:
    group/nanny.ops.nanny:
      token_file: "{{ lookup('nanny.ops.token_file') }}"
    nanny.ops.rollout:
      all: "{{ not is_narrowed }}"
      select:
        names: "{{ omit if has_vmids else night_guests | default(omit) }}"
        guest_ids: "{{ rollout_matches | map(attribute='guest.guest_id') if has_vmids else omit }}"
        tags: "{{ night_tags | default(omit) }}"
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        - name: Check the names of the variables
          ansible.builtin.assert:
            that: unknown == []
            fail_msg: This playbook takes night_guests and night_tags, but not {{ unknown | sort | join(', ') }}.
            quiet: true
          vars:
            unknown: >-
              {{ query('ansible.builtin.varnames', '^(night|patch)_') | difference(['night_guests', 'night_tags']) }}

        - name: Check the selection
          ansible.builtin.assert:
            that:
              - night_guests is undefined or night_guests is truthy
              - night_tags is undefined or night_tags is truthy
            fail_msg: night_guests or night_tags is empty. Give it a value, or omit it.
            quiet: true

        - name: Check that no inventory is meant as the selection
          ansible.builtin.assert:
            that:
              - groups['all'] | difference(site_hosts + ['localhost']) == []
              # An unreadable inventory has no hosts either.
              - site_hosts != [] or ansible_inventory_sources | list == ['/etc/ansible/hosts']
            fail_msg: >-
              This playbook ignores the hosts of your inventory. Give -e night_guests=web1,db1, or -e 'night_guests=*'
              for all guests. For the guests of the inventory, run nanny.ops.patch.
            quiet: true
          vars:
            site_hosts: >-
              {{ groups['control_plane'] + groups['nodes'] | default([]) + groups['proxmox'] | default([])
                 if groups['control_plane'] | default([]) else [] }}
          when: not is_narrowed

        - name: Select by VMID
          when: has_vmids
          block:
            - name: Find the guests
              ansible.builtin.set_fact:
                rollout_matches: "{{ query('nanny.ops.guest', *guest_words) }}"

            - name: Check that each guest was found
              ansible.builtin.assert:
                that: rollout_matches | rejectattr('guest') == []
                fail_msg: >-
                  Nothing was patched. {{ rollout_matches | rejectattr('guest') | map(attribute='reason') | join(' ') }}
                quiet: true

        - name: Plan the run
          nanny.ops.rollout:
            careful: true
            state: planned
          register: rollout_preview

        - name: Show the plan
          ansible.builtin.debug:
            msg: "{{ lines.splitlines() + rollout_preview.plan.unmatched }}"
          vars:
            lines: |
              {% for guest in rollout_preview.plan.rings | map(attribute='targets') | flatten %}
              {% set updates = 'unknown' if guest.packages is none else guest.packages | length %}
              {% set notes = [guest.protection_gap, guest.warning] | select %}
              {% set parts = [guest.name ~ ': package updates: ' ~ updates, 'protection: ' ~ guest.protection] %}
              {{ (parts + notes) | join('; ') }}
              {% endfor %}
              {% for guest in rollout_preview.plan.skipped %}
              {{ guest.name }} is skipped: {{ guest.reason }}
              {% endfor %}

        - name: Patch, and repeat the health check 15 minutes later
          nanny.ops.rollout:
            careful: true
          register: rollout_run

        - name: Show the report
          ansible.builtin.debug:
            msg: "{{ rollout_run.msg.splitlines() }}"
          when: not ansible_check_mode
