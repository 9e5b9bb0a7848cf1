---
# Starts a container on a machine with lab: true, and registers it with pct.
- name: Create the directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    mode: "0755"
  loop: [/run/lab/nodes/pve1/lxc, /run/lab/lxc, /srv/code]

- name: Copy the dependencies of the lab's code
  ansible.builtin.copy:
    src: "{{ lookup('ansible.builtin.pipe', ansible_playbook_python ~ ' -c \"' ~ where ~ '\"') }}"
    dest: /run/lab/packages/
    mode: preserve
  vars:
    where: import annotated_types; print(annotated_types.__path__[0])

- name: Copy pct
  ansible.builtin.copy:
    src: pct
    dest: /usr/sbin/pct
    mode: "0755"

- name: Describe the container
  ansible.builtin.copy:
    content: |
      arch: amd64
      hostname: ct101
      memory: 512
      rootfs: local:101/vm-101-disk-0.raw,size=4G
      unprivileged: 0
    dest: /run/lab/nodes/pve1/lxc/101.conf
    mode: "0644"

- name: Start it
  ansible.builtin.script:
    cmd: start_container.py /run/lab /srv/guest 101
    executable: python3
  environment:
    PYTHONPATH: /srv/code:/run/lab/packages
    PYTHONPYCACHEPREFIX: /run/lab/compiled
