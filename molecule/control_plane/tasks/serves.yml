---
# Expects that modules reach it with only its certificate, and that its stream sends an event at once.
- name: Send a request
  nanny.ops.agent_info:
    url: "{{ url }}"
    token: "{{ token }}"
    ca_file: "{{ ca_file }}"
  delegate_to: localhost
  register: answered

- name: Expect a response
  ansible.builtin.assert:
    that: answered.agents == []
    quiet: true

- name: Wait for its first event
  ansible.builtin.command:
    argv:
      - "{{ ansible_playbook_python }}"
      - "{{ molecule_scenario_directory }}/files/first_event.py"
      - "{{ ansible_host }}"
      - "{{ (url | ansible.builtin.urlsplit).port or 443 }}"
      - "{{ ca_file }}"
    stdin: "{{ token }}"
  delegate_to: localhost
  changed_when: false # read-only
