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
    - name: Order a dry run from the previous version
      nanny.ops.order:
        hostname: "{{ inventory_hostname }}"
        mode: dry-run
        idempotency_key: before the upgrade
        wait_timeout: 300
      delegate_to: localhost
      register: shown

    - name: Look
      ansible.builtin.include_tasks: tasks/look.yml

    - name: Stop the agent before the next order
      ansible.builtin.systemd_service:
        name: nanny-agent.service
        state: stopped

    - name: Order the changes that the dry run listed
      nanny.ops.order:
        hostname: "{{ inventory_hostname }}"
        as_shown: "{{ shown.order.id }}"
        wait: false
      delegate_to: localhost
      register: waiting

    - name: Upgrade
      ansible.builtin.include_tasks: tasks/roll.yml
      vars: {roll_to: current, roll_back: previous}

    - name: Wait for the queued order to end
      nanny.ops.order_info:
        order_id: "{{ waiting.order.id }}"
      delegate_to: localhost
      register: ended
      until: ended.orders[0].outcome != ""
      retries: 60
      delay: 3

    - name: Repeat the dry run with the same key
      nanny.ops.order:
        hostname: "{{ inventory_hostname }}"
        mode: dry-run
        idempotency_key: before the upgrade
        wait_timeout: 300
      delegate_to: localhost
      register: again

    - name: Expect the listed changes once, and the same first order
      ansible.builtin.assert:
        that:
          - ended.orders[0].outcome == 'ok'
          - shown.order.package_list | length > 0
          - ended.orders[0].package_list | map(attribute='name') | sort == names
          - again.order.id == shown.order.id
        fail_msg: "{{ [shown, ended] | to_json }}"
        quiet: true
      vars:
        names: "{{ shown.order.package_list | map(attribute='name') | sort }}"

    - name: Roll back
      ansible.builtin.include_tasks: tasks/roll.yml
      vars: {roll_to: previous, roll_back: current}

    - name: Order a dry run from the previous version again
      nanny.ops.order:
        hostname: "{{ inventory_hostname }}"
        mode: dry-run
        wait_timeout: 300
      delegate_to: localhost
      register: last

    - name: Expect that nothing is left to do
      ansible.builtin.assert:
        that: last.order.outcome == 'nothing_to_do'
        fail_msg: "{{ last | to_json }}"
        quiet: true
