---
# Removes everything that create.yml has created; safe to repeat.
- name: Destroy
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    testbed_directory: "{{ molecule_ephemeral_directory }}/testbed"
    testbed_kind: "{{ lookup('ansible.builtin.env', 'NANNY_MOLECULE_MACHINES') | default('nspawn', true) }}"
  tasks:
    - name: Remove the machines
      ansible.builtin.include_tasks: tasks/machines/{{ testbed_kind }}_gone.yml

    # The next run must build from its own tree, with certificates for its own machines.
    - name: Find the scenario's build artifacts
      ansible.builtin.find:
        paths: "{{ molecule_ephemeral_directory }}"
        file_type: any
        excludes: [ansible.cfg, inventory, "{{ molecule_instance_config | basename }}", state.yml]
      register: built

    - name: Remove it
      ansible.builtin.file:
        path: "{{ item.path }}"
        state: absent
      loop: "{{ built.files }}"
      loop_control:
        label: "{{ item.path | basename }}"

    - name: Clear Molecule's instance configuration
      ansible.builtin.copy:
        content: "[]"
        dest: "{{ molecule_instance_config }}"
        mode: "0600"
