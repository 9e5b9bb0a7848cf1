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
  no_log: true
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  when:
    - lookup('nanny.ops.check_facts')
    - control_plane_token is defined
