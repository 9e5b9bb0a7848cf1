---
# Containers of podman in which systemd runs, reached by the connection of the collection containers.podman. A platform
# names its image, with systemd and Python in it, by podman_image.
- name: Start a control plane
  ansible.builtin.include_tasks: control_plane.yml

- name: Start a container
  ansible.builtin.command:
    argv:
      - podman
      - run
      - --detach
      - --systemd=always
      - --name=molecule-{{ item.name }}
      - --hostname={{ item.name }}
      - --add-host=host:{{ lookup('ansible.builtin.env', 'NANNY_MOLECULE_HOST') }}
      - "{{ item.podman_image }}"
  loop: "{{ molecule_yml.platforms }}"
  loop_control:
    label: "{{ item.name }}"
  changed_when: true # nothing was there before

- name: Record the connection details
  ansible.builtin.set_fact:
    testbed_instances: >-
      {{ testbed_instances | default([]) + [{'instance': item.name, 'address': 'molecule-' ~ item.name, 'user': 'root',
         'port': 22, 'connection': 'containers.podman.podman'}] }}
  loop: "{{ molecule_yml.platforms }}"
  loop_control:
    label: "{{ item.name }}"
