---
# Read-only: checks that hosts are reachable, and shows their system and the free space on /.
- name: Facts
  hosts: all
  gather_facts: false
  tasks:
    - name: Gather facts
      ansible.builtin.setup:
        gather_subset: ["!all", "!min", "distribution", "kernel"]

    - name: Measure the root file system
      ansible.builtin.command:
        argv: [df, -Pk, /]
      register: measured
      changed_when: false # read-only
      check_mode: false

    - name: Show both
      ansible.builtin.debug:
        msg: >-
          {{ ansible_facts.distribution }} {{ ansible_facts.distribution_version }}, kernel {{ ansible_facts.kernel }},
          {{ free_mb }} MiB free on /
      vars:
        free_mb: "{{ (measured.stdout_lines[-1].split()[3] | int / 1024) | round | int }}"

    - name: Require free space on the root file system
      ansible.builtin.assert:
        that: free_mb | int >= least_free_mb | default(512) | int
        fail_msg: "only {{ free_mb }} MiB are free on /"
        quiet: true
      vars:
        free_mb: "{{ (measured.stdout_lines[-1].split()[3] | int / 1024) | round | int }}"
