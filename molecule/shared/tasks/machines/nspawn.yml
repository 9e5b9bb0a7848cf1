---
# Machines with systemd on this host, kept by a process of the lab until destroy.yml.
- name: Boot the machines
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -m, nanny_ops.lab.testbed_keeper, start, "{{ yard_directory }}"]
    stdin: "{{ {'machines': molecule_yml.platforms, 'control_plane': wanted, 'proxmox': release} | to_json }}"
  vars:
    wanted: "{{ molecule_yml.provisioner.inventory.group_vars.all.yard_control_plane | bool }}"
    release: "{{ molecule_yml.provisioner.inventory.group_vars.all.yard_proxmox | default('') }}"
  changed_when: true # nothing was there before

- name: Read their addresses
  ansible.builtin.slurp:
    src: "{{ yard_directory }}/yard.json"
  register: yard_note

- name: Trust their keys
  ansible.builtin.copy:
    src: "{{ (yard_note.content | b64decode | from_json).known_hosts }}"
    dest: "{{ yard_directory }}/known_hosts"
    mode: "0600"

- name: Record the connection details
  ansible.builtin.set_fact:
    yard_instances: >-
      {{ yard_instances | default([]) + [{'instance': item.key, 'address': item.value.address, 'user': 'root',
         'port': 22, 'identity_file': (yard_note.content | b64decode | from_json).key_file}] }}
  loop: "{{ (yard_note.content | b64decode | from_json).machines | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
