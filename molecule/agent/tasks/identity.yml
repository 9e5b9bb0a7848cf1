---
# Expects that the control plane knows the machine once, and as healthy; identity has its agent_id.
- name: List the agents
  nanny.ops.agent_info:
    url: "{{ testbed_access.url }}"
    token: "{{ testbed_access.token }}"
    ca_file: "{{ testbed_access.ca_file }}"
  delegate_to: localhost
  register: known

- name: Expect one healthy agent
  ansible.builtin.assert:
    that: own | map(attribute='health_status') | list == ['healthy']
    fail_msg: "{{ own | to_json }}"
    quiet: true
  vars:
    own: "{{ known.agents | selectattr('hostname', 'eq', inventory_hostname) }}"

- name: Save its ID
  ansible.builtin.set_fact:
    identity: "{{ (known.agents | selectattr('hostname', 'eq', inventory_hostname) | first).agent_id }}"
