---
# Machines with systemd on this host, kept by a process of the lab until destroy.yml.
- name: Boot the machines
  ansible.builtin.command:
    argv: ["{{ ansible_playbook_python }}", -m, tests.support.molecule.testbed_keeper, start, "{{ testbed_directory }}"]
    stdin: "{{ {'machines': molecule_yml.platforms, 'control_plane': wanted, 'proxmox': release} | to_json }}"
  vars:
    wanted: "{{ molecule_yml.provisioner.inventory.group_vars.all.testbed_control_plane | bool }}"
    release: "{{ molecule_yml.provisioner.inventory.group_vars.all.testbed_proxmox | default('') }}"
  changed_when: true # nothing was there before

- name: Read their addresses
  ansible.builtin.slurp:
    src: "{{ testbed_directory }}/testbed.json"
  register: testbed_note

- name: Trust their keys
  ansible.builtin.copy:
    src: "{{ (testbed_note.content | b64decode | from_json).known_hosts }}"
    dest: "{{ testbed_directory }}/known_hosts"
    mode: "0600"

- name: Record the connection details
  ansible.builtin.set_fact:
    testbed_instances: >-
      {{ testbed_instances | default([]) + [{'instance': item.key, 'address': item.value.address, 'user': 'root',
         'port': 22, 'identity_file': (testbed_note.content | b64decode | from_json).key_file}] }}
  loop: "{{ (testbed_note.content | b64decode | from_json).machines | dict2items }}"
  loop_control:
    label: "{{ item.key }}"
