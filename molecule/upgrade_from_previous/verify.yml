---
- name: Verify that an upgrade keeps the state
  hosts: all
  gather_facts: false
  module_defaults:
    group/nanny.ops.nanny:
      url: "{{ testbed_access.url }}"
      token: "{{ testbed_access.token }}"
      ca_file: "{{ testbed_access.ca_file }}"
  tasks:
    - name: Try the previous version
      ansible.builtin.include_tasks: tasks/refused.yml

    - name: Look
      ansible.builtin.include_tasks: tasks/look.yml

    - name: Upgrade
      ansible.builtin.include_tasks: tasks/roll.yml
      vars: {roll_to: current, roll_back: previous}

    - name: Order a dry run
      nanny.ops.order:
        hostname: "{{ inventory_hostname }}"
        mode: dry-run
        wait_timeout: 300
      delegate_to: localhost
      register: shown

    - name: Order the changes that the dry run listed
      nanny.ops.order:
        hostname: "{{ inventory_hostname }}"
        as_shown: "{{ shown.order.id }}"
        wait_timeout: 600
      delegate_to: localhost
      register: ended

    - name: Expect the listed changes
      ansible.builtin.assert:
        that:
          - ended.order.outcome == 'ok'
          - names | length > 0
          - ended.order.package_list | map(attribute='name') | sort == names
        fail_msg: "{{ [shown, ended] | to_json }}"
        quiet: true
      vars:
        names: "{{ shown.order.package_list | map(attribute='name') | sort }}"

    - name: Look again
      ansible.builtin.include_tasks: tasks/look.yml

    - name: Roll back
      ansible.builtin.include_tasks: tasks/roll.yml
      vars: {roll_to: previous, roll_back: current}

    - name: Try the previous version again
      ansible.builtin.include_tasks: tasks/refused.yml
