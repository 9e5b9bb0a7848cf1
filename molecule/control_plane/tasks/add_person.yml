---
- name: Create an account
  ansible.builtin.command:
    argv: [nanny-ops-admin, user, add, --local, --email, "{{ email }}", --role, viewer, --password-stdin]
    stdin: only for this scenario
  changed_when: true # it is new
