---
# Expects that exactly these people may sign in: people.
- name: List the accounts
  ansible.builtin.command:
    argv: [nanny-ops-admin, user, list, --local, --json]
  register: listed
  changed_when: false # read-only

- name: Check the accounts
  ansible.builtin.assert:
    that: listed.stdout | from_json | map(attribute='email') | sort == people | sort
    fail_msg: "{{ listed.stdout }}"
    quiet: true
