---
- name: Remove certificates, since a proxy terminates TLS
  ansible.builtin.file:
    path: "{{ control_plane_tls_folder }}"
    state: absent
