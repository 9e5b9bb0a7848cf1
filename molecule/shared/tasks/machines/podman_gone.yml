---
- name: Remove the containers
  ansible.builtin.command:
    argv: [podman, rm, --force, --ignore, "molecule-{{ item.name }}"]
  loop: "{{ molecule_yml.platforms }}"
  loop_control:
    label: "{{ item.name }}"
  changed_when: true # podman does not report it

- name: Stop the control plane
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -m, tests.support.molecule.testbed_keeper, stop, "{{ testbed_directory }}"]
  changed_when: true # it does not report what it removed
