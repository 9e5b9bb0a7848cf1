---
- name: Verify that each machine is enrolled as configured
  hosts: all
  gather_facts: false
  tasks:
    - name: Read the last run's summary
      ansible.builtin.include_tasks: ../shared/tasks/told.yml

    - name: Expect no change, by at most 25 tasks
      ansible.builtin.assert:
        that:
          - played.changed[inventory_hostname] == []
          - played.done[inventory_hostname] | length <= 25
        fail_msg: "{{ played | to_json }}"
        quiet: true

    - name: Query the control plane
      ansible.builtin.include_tasks: tasks/identity.yml

    - name: Save its ID
      ansible.builtin.set_fact:
        identity_before: "{{ identity }}"

    - name: Read the installed files
      ansible.builtin.command:
        argv: [sh, -c, "{{ item }}"]
      loop:
        - nanny-agent --version
        - grep targets /etc/nanny-ops/policy.toml
        - stat --format=%a /etc/credstore/nanny-agent.pve-token
      register: laid
      changed_when: false # read-only

    - name: Check the result
      ansible.builtin.assert:
        that: laid.results | map(attribute='stdout') | list == expected
        quiet: true
      vars:
        expected: ["nanny-agent {{ version_before }}", 'targets = ["host", 101]', "600"]

- name: Verify that drift is repaired and reported exactly
  hosts: all
  gather_facts: false
  tasks:
    - name: Change files outside the role
      ansible.builtin.shell: |
        set -e
        echo 'modes = []' >/etc/nanny-ops/policy.toml
        chmod 644 /etc/credstore/nanny-agent.pve-token
        systemctl disable --quiet nanny-agent
        echo >>/opt/nanny-agent/lib/python3/site-packages/nanny_ops/__init__.py
      changed_when: true # the change under test

    - name: Run the role again
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/converge.yml"

    - name: Expect the drift and nothing else
      ansible.builtin.assert:
        that:
          - played.changed[inventory_hostname] == expected
        fail_msg: "{{ played.changed[inventory_hostname] | to_json }}"
        quiet: true
      vars:
        expected:
          - Install the package
          - Write the policy and the trusted keys
          - Write the read-only Proxmox VE token
          - Start the agent
          - Restart the agent

- name: Verify upgrade and downgrade
  hosts: all
  gather_facts: false
  tasks:
    - name: Install another version, then the first again
      ansible.builtin.include_tasks: tasks/version.yml
      loop: ["{{ version_after }}", "{{ version_before }}"]
      loop_control:
        loop_var: version

    - name: Query the control plane
      ansible.builtin.include_tasks: tasks/identity.yml

    - name: Expect the same identity
      ansible.builtin.assert:
        that: identity == identity_before
        quiet: true

- name: Verify that nothing is left of a removed agent
  hosts: all
  gather_facts: false
  tasks:
    - name: Run the removal
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/../../playbooks/uninstall.yml"

    - name: Compare with the recorded files
      ansible.builtin.include_tasks: ../shared/tasks/compare_files.yml

    - name: Run the playbook again
      ansible.builtin.include_tasks: ../shared/tasks/play.yml
      vars:
        play_book: "{{ molecule_scenario_directory }}/../../playbooks/uninstall.yml"

    - name: Expect no change
      ansible.builtin.assert:
        that: played.changed[inventory_hostname] == []
        fail_msg: "{{ played.changed[inventory_hostname] | to_json }}"
        quiet: true

    - name: Get the agent from the control plane
      nanny.ops.agent_info:
        url: "{{ testbed_access.url }}"
        token: "{{ testbed_access.token }}"
        ca_file: "{{ testbed_access.ca_file }}"
      delegate_to: localhost
      register: known

    - name: Expect that it is revoked
      ansible.builtin.assert:
        that: own | map(attribute='status') | list == ['revoked']
        fail_msg: "{{ known.agents | to_json }}"
        quiet: true
      vars:
        own: "{{ known.agents | selectattr('agent_id', 'eq', identity_before) }}"
