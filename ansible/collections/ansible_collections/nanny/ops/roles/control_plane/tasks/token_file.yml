---
- name: Check the facts before each task
  when: lookup('nanny.ops.check_facts')
  block:
    # The file's own token makes the first request, which proves that the secret works, and is possible in check mode.
    - name: Check the token file
      nanny.ops.token_info:
        url: "{{ control_plane_address }}"
        token: "" # not NANNY_TOKEN
        token_file: "{{ control_plane_token_file }}"
        ca_file: "{{ control_plane_ca_file }}"
      register: control_plane_known_tokens
      failed_when:
        - control_plane_known_tokens is failed
        - control_plane_known_tokens.status | default(0) not in [401, 403]
        - control_plane_known_tokens.code | default("") != "token_file"
        - not ansible_check_mode or control_plane_installed | default(true)
      delegate_to: localhost
      vars: &controller
        ansible_become: false
        ansible_connection: local
        ansible_pipelining: true
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
        ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
        ansible_shell_executable: /bin/sh
        ansible_shell_type: sh

    - name: Decide whether the token is kept
      ansible.builtin.set_fact:
        control_plane_kept_token_id: "{{ stored.id if is_kept else '' }}"
      vars:
        stored: "{{ lookup('ansible.builtin.file', control_plane_token_file) | regex_replace('^[^{]+') | from_json }}"
        renewal: "{{ '%Y-%m-%dT%H:%M:%S' | strftime(now().timestamp() + control_plane_renew_days * 86400, utc=true) }}"
        is_kept: >-
          {{ control_plane_known_tokens.tokens is defined
             and stored.ca_file | default('') == control_plane_token_file_ca
             and control_plane_known_tokens.tokens | selectattr('id', '==', stored.id | default(''))
                 | selectattr('expires_at', '>', renewal) | length > 0 }}
      no_log: true

    - name: Let only the owner read the token file
      ansible.builtin.file:
        path: "{{ control_plane_token_file }}"
        mode: "0600"
      delegate_to: localhost
      vars: *controller
      when: control_plane_kept_token_id != ""

    - name: Report that the token file would be written
      ansible.builtin.debug:
        msg: A new token would be written to {{ control_plane_token_file }}.
      changed_when: true # check mode creates no token
      when: control_plane_kept_token_id == "" and ansible_check_mode

    - name: Replace the token
      when: control_plane_kept_token_id == "" and not ansible_check_mode
      block:
        # The API lets no token create a token.
        - name: Create the token for the token file
          ansible.builtin.command:
            argv:
              - "{{ control_plane_admin }}"
              - token
              - add
              - --json
              - --as={{ control_plane_admin_email }}
              - --name={{ control_plane_token_file_name }}
              - --days=366
              - --scope=read
              - --scope=patch
          register: control_plane_lasting_token
          changed_when: control_plane_lasting_token.rc | default(1) == 0
          failed_when: false # the next task reports the error, which no_log would hide
          no_log: true
          vars:
            ansible_pipelining: true

        - name: Report why the token for the token file was not created
          ansible.builtin.fail:
            msg: >-
              {{ control_plane_lasting_token.stderr | default('') or control_plane_lasting_token.msg | default('') }}
          when: control_plane_lasting_token.rc | default(1) != 0

        - name: Write the token file
          ansible.builtin.copy:
            content: >-
              {{ {'url': control_plane_address, 'ca_file': control_plane_token_file_ca,
                  'id': (control_plane_lasting_token.stdout | from_json).id,
                  'token': (control_plane_lasting_token.stdout | from_json).token} | to_nice_json }}
            dest: "{{ control_plane_token_file }}"
            mode: "0600"
          register: control_plane_token_written
          failed_when: false # the next task reports the error, which no_log would hide
          diff: false
          no_log: true
          delegate_to: localhost
          vars: *controller

        - name: Report why the token file was not written
          ansible.builtin.fail:
            msg: "{{ control_plane_token_file }} was not written: {{ control_plane_token_written.msg | default('') }}"
          when: control_plane_token_written is not changed

        - name: Record the ID of the new token
          ansible.builtin.set_fact:
            control_plane_kept_token_id: "{{ (control_plane_lasting_token.stdout | from_json).id }}"
          no_log: true

    # This runs every time, so that it also finds the token of an interrupted run.
    - name: Revoke the earlier tokens of this file
      when: control_plane_token is defined and not ansible_check_mode
      delegate_to: localhost
      vars: *controller
      module_defaults:
        group/nanny.ops.nanny:
          url: "{{ control_plane_address }}"
          token: "{{ control_plane_token.token }}"
          ca_file: "{{ control_plane_ca_file }}"
      block:
        - name: List the tokens of this file
          nanny.ops.token_info:
            name: "{{ control_plane_token_file_name }}"
          register: control_plane_file_tokens

        - name: Revoke the replaced tokens
          nanny.ops.token:
            token_id: "{{ item }}"
            state: absent
          loop: >-
            {{ control_plane_file_tokens.tokens | default([]) | selectattr('condition', '==', 'usable')
               | map(attribute='id') | reject('==', control_plane_kept_token_id) }}
