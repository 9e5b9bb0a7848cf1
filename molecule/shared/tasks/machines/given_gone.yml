---
# The machines are left as they are for their owner.
- name: Stop the control plane
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -m, tests.support.molecule.testbed_keeper, stop, "{{ testbed_directory }}"]
  changed_when: true # it does not report what it removed
