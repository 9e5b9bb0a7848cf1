---
# Cuts the power of the machine power_machine (power_state cut), or boots it again (boot), with what runs on it.
- name: Switch a machine
  ansible.builtin.command:
    argv:
      - "{{ ansible_playbook_python }}"
      - -m
      - tests.support.molecule.testbed_keeper
      - "{{ power_state }}"
      - "{{ molecule_ephemeral_directory }}/testbed"
      - "{{ power_machine }}"
  delegate_to: localhost
  run_once: true # noqa: run-once[task] - it is one machine
  changed_when: true # the change under test
