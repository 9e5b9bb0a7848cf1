---
- name: Restart the control plane
  ansible.builtin.systemd_service:
    name: nanny-ops.service
    state: restarted
  when:
    - lookup('nanny.ops.check_facts')
    - not ansible_check_mode or control_plane_installed

- name: Reload systemd units
  ansible.builtin.systemd_service:
    daemon_reload: true
  when:
    - lookup('nanny.ops.check_facts')
    - not ansible_check_mode or control_plane_installed
