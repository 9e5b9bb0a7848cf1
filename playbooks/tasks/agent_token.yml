---
# Creates a static token for an agent, installs it, and revokes the earlier ones once the agent reports with it.
- name: Get the token's owner
  ansible.builtin.command:
    argv: [/opt/nanny-agent/bin/nanny-agent, status, --json]
  environment: {CREDENTIALS_DIRECTORY: /etc/credstore}
  register: rotate_status
  changed_when: false # read-only
  check_mode: false

# Otherwise a compromised node could obtain the token of any other node.
- name: Refuse an identity that belongs to another host in the inventory
  ansible.builtin.assert:
    that: rotate_known_as != "" and (rotate_status.stdout | from_json).agent_id == rotate_known_as
    fail_msg: "{{ inventory_hostname }} reports an agent ID that differs from the inventory; enroll it again."
    quiet: true
  vars: # for a guest the inventory has its node's agent, not its own
    rotate_known_as: >-
      {{ nanny_agent_id | default(nanny.agent_id if nanny is defined and nanny.kind == 'host' else '') }}
  when: nanny_agent_id is defined or nanny_guest_id is defined or (nanny | default({})).kind is defined

- name: Refuse an identity that belongs to a host of another name
  nanny.ops.agent_info:
    agent_id: "{{ (rotate_status.stdout | from_json).agent_id }}"
    hostname: "{{ inventory_hostname }}"
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  check_mode: false
  when: nanny_agent_id is undefined and (nanny | default({})).kind is undefined

- name: List the agent's tokens
  nanny.ops.token_info:
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  register: rotate_known
  check_mode: false

- name: Create a new token
  nanny.ops.token:
    name: "{{ inventory_hostname }} {{ now(utc=true).strftime('%Y-%m-%dT%H:%M:%SZ') }}"
    kind: agent
    agent_id: "{{ (rotate_status.stdout | from_json).agent_id }}"
    expires_in: "{{ rotate_seconds | default(7776000) }}"
  delegate_to: localhost
  register: rotate_made
  no_log: true
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh

- name: Switch to the new token
  when: not ansible_check_mode
  block:
    - name: Install the token on the node
      ansible.builtin.include_tasks: credential.yml
      vars:
        credential_path: /etc/credstore/nanny-agent.token
        credential_secret: "{{ rotate_made.secret }}"
  rescue:
    - name: Revoke the new token
      nanny.ops.token:
        state: absent
        token_id: "{{ rotate_made.token_info.id }}"
      delegate_to: localhost
      vars:
        ansible_become: false
        ansible_connection: local
        ansible_pipelining: true
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
        ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
        ansible_shell_executable: /bin/sh
        ansible_shell_type: sh

    - name: Report that the old token is in use
      ansible.builtin.fail:
        msg: "The agent of {{ inventory_hostname }} did not report with its new token; the old token was restored."

- name: Revoke the earlier tokens
  nanny.ops.token:
    state: absent
    token_id: "{{ item.id }}"
  loop: "{{ rotate_known.tokens | selectattr('agent_id', 'eq', (rotate_status.stdout | from_json).agent_id)
    | selectattr('condition', 'eq', 'usable') }}"
  loop_control:
    label: "{{ item.name }}"
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
