---
# Reads in `versions` which of the lab's packages a node's container has, and in `upgrades` how often each was upgraded.
- name: Read the versions in the container
  ansible.builtin.command:
    argv:
      - pct
      - exec
      - "{{ containers[inventory_hostname] }}"
      - --
      - dpkg-query
      - --show
      - "--showformat=${Package} ${Version}\\n"
      - nanny-demo-*
  register: versions_read
  changed_when: false # read-only

- name: Read how often they were upgraded
  ansible.builtin.command:
    argv: [pct, exec, "{{ containers[inventory_hostname] }}", --, grep, -ch, " upgrade nanny-demo-", /var/log/dpkg.log]
  register: upgrades_read
  changed_when: false # read-only
  failed_when: upgrades_read.rc not in [0, 1, 2] # there is no log before the first upgrade

- name: Keep both
  ansible.builtin.set_fact:
    versions: "{{ dict(versions_read.stdout_lines | map('split')) }}"
    upgrades: "{{ upgrades_read.stdout | default('0', true) | int }}"
