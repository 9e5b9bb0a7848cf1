---
- name: Expect that the previous version gets no patch task
  nanny.ops.order:
    hostname: "{{ inventory_hostname }}"
    mode: dry-run
    wait_timeout: 300
  delegate_to: localhost
  register: refused
  failed_when: "'is outdated' not in refused.msg"
