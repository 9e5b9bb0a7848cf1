---
- name: Reload changed units
  ansible.builtin.meta: flush_handlers

- name: Start the control plane
  ansible.builtin.systemd_service:
    name: nanny-ops.service
    enabled: true
    state: started

- name: Enable the timers for backups and certificate renewal
  ansible.builtin.systemd_service:
    name: "{{ item.name }}"
    enabled: "{{ item.wanted }}"
    state: "{{ 'started' if item.wanted else 'stopped' }}"
  loop:
    - name: nanny-ops-backup.timer
      wanted: "{{ control_plane_backup | bool }}"
    - name: nanny-ops-certificate.timer
      wanted: "{{ control_plane_tls == 'own' }}"
  loop_control:
    label: "{{ item.name }}"

- name: Wait until it is ready
  ansible.builtin.uri:
    url: "{{ 'http' if control_plane_tls == 'none' else 'https' }}://{{ here }}:{{ control_plane_port }}/health/ready"
    validate_certs: false # its own address on this machine; agents and users verify it
  vars:
    here: "{{ '127.0.0.1' if control_plane_host in ['0.0.0.0', 'localhost'] else control_plane_host }}"
  register: control_plane_ready
  until: control_plane_ready.status | default(0) == 200
  retries: "{{ (control_plane_healthy_seconds | int / 2) | int }}"
  delay: 2
  when:
    - control_plane_healthy_seconds | int > 0
    - not ansible_check_mode
