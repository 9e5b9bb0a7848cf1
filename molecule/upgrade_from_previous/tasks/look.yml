---
# Records in `seen` what must be preserved: the agent's ID, settings and name, and its ended orders.
- name: Read the settings
  ansible.builtin.slurp:
    src: "{{ item }}"
  loop: "{{ lasting }}"
  register: settings

- name: Get the running version
  ansible.builtin.command:
    argv: [nanny-agent, --version]
  register: version
  changed_when: false # read-only

- name: Get the agent from the control plane
  nanny.ops.agent_info:
    hostname: "{{ inventory_hostname }}"
  delegate_to: localhost
  register: known

- name: Get its tasks
  nanny.ops.order_info:
    agent_id: "{{ known.agents[0].agent_id }}"
  delegate_to: localhost
  register: orders

- name: Record the state
  ansible.builtin.set_fact:
    seen:
      version: "{{ version.stdout | regex_replace('^nanny-agent ', '') }}"
      identity: "{{ known.agents | map(attribute='agent_id') }}"
      health: "{{ known.agents | map(attribute='health_status') }}"
      settings: "{{ settings.results | map(attribute='content') }}"
      tasks: "{{ orders.orders | items2dict('id', 'outcome') }}"
