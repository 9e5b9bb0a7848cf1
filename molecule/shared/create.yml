---
# Creates the machines of a scenario and writes their connection details for Molecule.
- name: Create
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    testbed_directory: "{{ molecule_ephemeral_directory }}/testbed"
    testbed_kind: "{{ lookup('ansible.builtin.env', 'NANNY_MOLECULE_MACHINES') | default('nspawn', true) }}"
  tasks:
    - name: Create the machines
      ansible.builtin.include_tasks: tasks/machines/{{ testbed_kind }}.yml

    - name: Write Molecule's instance configuration
      ansible.builtin.copy:
        content: "{{ testbed_instances | to_nice_yaml }}"
        dest: "{{ molecule_instance_config }}"
        mode: "0600"
