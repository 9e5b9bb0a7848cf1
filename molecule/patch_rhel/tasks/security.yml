---
- name: Run the playbook
  ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
  vars:
    case_vars: {patch_security_only: true}
    case_outcome: ok
    case_changed: true

- name: Expect the one package
  ansible.builtin.assert:
    that:
      - told.package_list | map(attribute='name') == ['nanny-tls']
      - told.package_list[0].security is true
    fail_msg: "{{ told | to_json }}"
    quiet: true
