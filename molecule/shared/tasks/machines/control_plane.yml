---
# A control plane on this host for machines that are made elsewhere, at the address by which they reach it.
- name: Start a control plane
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -m, tests.support.molecule.testbed_keeper, start, "{{ testbed_directory }}"]
    stdin: "{{ {'machines': [], 'control_plane': wanted, 'address': address} | to_json }}"
  vars:
    address: "{{ lookup('ansible.builtin.env', 'NANNY_MOLECULE_HOST') | mandatory }}"
    wanted: "{{ molecule_yml.provisioner.inventory.group_vars.all.testbed_control_plane | bool }}"
  changed_when: true # nothing was there before
