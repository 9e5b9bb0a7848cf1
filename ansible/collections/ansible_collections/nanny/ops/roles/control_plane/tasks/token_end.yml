---
- name: Revoke the token
  nanny.ops.token:
    url: "{{ control_plane_url }}"
    token: "{{ control_plane_token.token }}"
    ca_file: "{{ control_plane_ca_file or omit }}"
    token_id: "{{ control_plane_token.id }}"
    state: absent
  register: control_plane_token_ended
  changed_when: control_plane_token_is_change | bool and control_plane_token_ended is changed
  delegate_to: localhost
  become: false
  no_log: true
  vars:
    ansible_pipelining: true
  when: control_plane_token is defined
