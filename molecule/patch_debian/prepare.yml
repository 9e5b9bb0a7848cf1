---
- name: Prepare the controller
  hosts: debian13
  gather_facts: false
  tasks:
    - name: Fetch the connection plugin for containers
      ansible.builtin.include_tasks: tasks/fetch_collection.yml
      args:
        apply:
          delegate_to: localhost
      vars:
        fetched: "{{ molecule_scenario_directory }}/../../.cache/collections"

- name: Prepare the machines
  hosts: all:!containers
  gather_facts: false
  tasks:
    - name: Start a container
      ansible.builtin.include_tasks: tasks/start_container.yml
      when: inventory_hostname == "debian13"

    - name: Hold a package as an administrator
      ansible.builtin.command:
        argv: [apt-mark, hold, nanny-demo-tls]
      changed_when: true # each machine is new
      when: inventory_hostname == "debian13"

    - name: Record all files
      ansible.builtin.include_tasks: ../shared/tasks/remember_files.yml

- name: Dry run
  hosts: debian12
  gather_facts: false
  tasks:
    - name: Run the playbook
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/converge.yml"
        play_options: [--check, --diff]

    - name: Expect changes on every host
      ansible.builtin.assert:
        that: "played.changed == {'debian12': ['Patch'], 'debian13': ['Patch'], 'ct101': ['Patch']}"
        fail_msg: "{{ played | to_json }}"
        quiet: true

- name: Verify that the dry run changed nothing
  hosts: all:!containers
  gather_facts: false
  tasks:
    - name: Compare all files
      ansible.builtin.include_tasks: ../shared/tasks/compare_files.yml

    - name: List the container's packages
      ansible.builtin.command:
        argv: [pct, exec, "101", --, dpkg-query, --show, "--showformat=${Version} ", "nanny-demo-*"]
      register: inside
      changed_when: false # read-only
      when: inventory_hostname == "debian13"

    - name: Expect the first versions
      ansible.builtin.assert:
        that: inside.stdout == "1.0-1 2.4-1 3.0.1-1 1.0-1 "
        fail_msg: "{{ inside.stdout }}"
        quiet: true
      when: inventory_hostname == "debian13"
