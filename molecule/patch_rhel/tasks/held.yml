---
- name: Run the playbook
  ansible.builtin.include_tasks: ../shared/tasks/patch_case.yml
  vars:
    case_vars:
      patch_holds:
        - {name: nanny-web, reason: not before Friday}
    case_outcome: ok
    case_changed: true

- name: Expect the rest
  ansible.builtin.assert:
    that:
      - told.package_list | map(attribute='name') == ['nanny-lib']
      - "why == {'nanny-stuck': 'kept_back', 'nanny-web': 'exception'}"
    fail_msg: "{{ told | to_json }}"
    quiet: true
  vars:
    why: "{{ told.report.left | items2dict(key_name='name', value_name='why') }}"
