---
# A control plane on this host for machines that are made elsewhere, at the address by which they reach it.
- name: Start a control plane
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -m, nanny_ops.lab.testbed_keeper, start, "{{ yard_directory }}"]
    stdin: "{{ {'machines': [], 'control_plane': wanted, 'address': address} | to_json }}"
  vars:
    address: "{{ lookup('ansible.builtin.env', 'NANNY_MOLECULE_HOST') | mandatory }}"
    wanted: "{{ molecule_yml.provisioner.inventory.group_vars.all.yard_control_plane | bool }}"
  changed_when: true # nothing was there before
