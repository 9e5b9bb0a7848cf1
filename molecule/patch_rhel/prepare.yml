---
- name: Prepare
  hosts: all
  gather_facts: false
  tasks:
    - name: Record all files
      ansible.builtin.include_tasks: ../shared/tasks/remember_files.yml

- name: Dry run
  hosts: dnf1
  gather_facts: false
  tasks:
    - name: Run the playbook
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/converge.yml"
        play_options: [--check, --diff]

    - name: Expect changes on every host
      ansible.builtin.assert:
        that: "played.changed == {'dnf1': ['Patch'], 'zypper1': ['Patch']}"
        fail_msg: "{{ played | to_json }}"
        quiet: true

- name: Verify that the dry run changed nothing
  hosts: all
  gather_facts: false
  tasks:
    - name: Compare all files
      ansible.builtin.include_tasks: ../shared/tasks/compare_files.yml
