---
# Polls `path` on the control plane until `wanted` is true for `told`, the response.
- name: Query the control plane
  ansible.builtin.uri:
    url: "{{ operator.url }}{{ path }}"
    headers:
      Authorization: "Bearer {{ operator.token }}"
    ca_path: "{{ operator.ca_file }}"
  delegate_to: localhost
  register: asked
  until: asked.status | default(0) == 200 and wanted | bool
  vars:
    told: "{{ asked.json | default({}) }}"
  retries: "{{ turns | default(60) }}"
  delay: 3
  changed_when: false # read-only
