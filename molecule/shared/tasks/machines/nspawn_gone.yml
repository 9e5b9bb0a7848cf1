---
- name: Stop the testbed
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -m, nanny_ops.lab.testbed_keeper, stop, "{{ yard_directory }}"]
  changed_when: true # it does not report what it removed
