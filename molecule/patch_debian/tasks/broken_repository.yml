---
- name: Move the working repositories aside
  ansible.builtin.command:
    argv: [mv, /etc/apt/sources.list.d/nanny-demo.list, /root/nanny-demo.list]
  changed_when: true # an injected fault

- name: Run without a reachable repository
  ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
  vars:
    case_outcome: script_failed
    case_reason: exit code 100.*indexes could not be refreshed

- name: Restore the repositories
  ansible.builtin.command:
    argv: [mv, /root/nanny-demo.list, /etc/apt/sources.list.d/nanny-demo.list]
  changed_when: true # as it was
