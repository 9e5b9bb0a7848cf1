---
# Existing machines, in a cloud or a rack: NANNY_MOLECULE_GIVEN names a file with address, user, port and
# identity_file for each platform by its name; NANNY_MOLECULE_KNOWN_HOSTS one with their keys.
- name: Start a control plane
  ansible.builtin.include_tasks: control_plane.yml

- name: Read the list of machines
  ansible.builtin.set_fact:
    testbed_given: "{{ lookup('ansible.builtin.file', path) | from_yaml }}"
  vars:
    path: "{{ lookup('ansible.builtin.env', 'NANNY_MOLECULE_GIVEN') }}"

- name: Trust their keys
  ansible.builtin.copy:
    src: "{{ lookup('ansible.builtin.env', 'NANNY_MOLECULE_KNOWN_HOSTS') }}"
    dest: "{{ testbed_directory }}/known_hosts"
    mode: "0600"

- name: Record the connection details
  ansible.builtin.set_fact:
    testbed_instances: >-
      {{ testbed_instances | default([]) + [{'user': 'root', 'port': 22} | combine(testbed_given[item.name],
         {'instance': item.name})] }}
  loop: "{{ molecule_yml.platforms }}"
  loop_control:
    label: "{{ item.name }}"
