---
# Revokes the token in site_former_file, and then removes the file. The file of another installation stays.
- name: Report that the former token file would be removed
  ansible.builtin.debug:
    msg: If {{ site_former_file }} has a token of this control plane, it would be revoked and the file removed.
  changed_when: true # check mode creates no token that could ask
  when: ansible_check_mode

- name: Retire the former token file
  when: not ansible_check_mode
  delegate_to: localhost
  module_defaults:
    group/nanny.ops.nanny:
      url: "{{ control_plane_address }}"
      token: "{{ control_plane_token.token }}"
      ca_file: "{{ control_plane_ca_file }}"
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
    # Not from_json, which would fail for a damaged file.
    site_former: >-
      {{ dict(lookup('ansible.builtin.file', site_former_file) | regex_findall('"(id|url)": *"([^"]*)"')) }}
    site_former_is_ours: >-
      {{ site_former.id | default('') in site_tokens.tokens | map(attribute='id')
         or site_former.url | default('') == control_plane_address }}
  block:
    - name: List the tokens
      nanny.ops.token_info:
      register: site_tokens

    - name: Revoke the token of the former file
      nanny.ops.token:
        token_id: "{{ site_former.id }}"
        state: absent
      when: site_former.id | default('') not in ['', control_plane_kept_token_id]

    - name: Report that the former token file stays
      ansible.builtin.debug:
        msg: >-
          {{ site_former_file }} has no token of this control plane, so the file stays. Run nanny.ops.site for the
          installation that it belongs to, or delete it.
      when: not site_former_is_ours

    # This comes last, because each condition reads the file.
    - name: Remove the former token file
      ansible.builtin.file:
        path: "{{ site_former_file }}"
        state: absent
      when: site_former_is_ours
