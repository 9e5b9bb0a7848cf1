---
- name: Check the facts before each task
  when: lookup('nanny.ops.check_facts')
  block:
    - name: Check which hosts have no identity yet
      ansible.builtin.stat:
        path: /var/lib/nannyagent/token.json
      delegate_to: "{{ item }}"
      loop: "{{ control_plane_token_hosts }}"
      register: control_plane_identities

    - name: Create a token for automation
      when:
        - not ansible_check_mode
        - control_plane_token_hosts | length == 0 or false in found
      vars:
        found: "{{ control_plane_identities.results | map(attribute='stat.exists') }}"
      block:
        - name: Create the token
          ansible.builtin.command:
            argv: >-
              {{ [control_plane_admin, 'token', 'add', '--json', '--as', control_plane_admin_email,
                  '--name', control_plane_token_name, '--minutes', control_plane_token_minutes | string]
                 + control_plane_token_scopes | map('regex_replace', '^', '--scope=') | list }}
          register: control_plane_token_made
          changed_when: control_plane_token_is_change | bool and control_plane_token_made.rc | default(1) == 0
          failed_when: false # the next task reports the error, which no_log would hide
          no_log: true
          vars:
            ansible_pipelining: true

        - name: Report why the token was not created
          ansible.builtin.fail:
            msg: "{{ control_plane_token_made.stderr | default('') or control_plane_token_made.msg | default('') }}"
          when: control_plane_token_made.rc | default(1) != 0

        - name: Save the token for this run
          ansible.builtin.set_fact:
            control_plane_token: "{{ control_plane_token_made.stdout | from_json }}"
          no_log: true
