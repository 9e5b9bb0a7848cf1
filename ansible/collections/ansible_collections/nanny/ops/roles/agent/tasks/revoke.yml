---
# A machine could report another agent's ID, so an ID that is not from the inventory must match the host's name or
# address.
- name: Revoke the identity
  nanny.ops.agent:
    url: "{{ agent_operator_url }}"
    token: "{{ agent_operator_token }}"
    ca_file: "{{ agent_operator_ca_file or omit }}"
    agent_id: "{{ agent_to_revoke }}"
    hostname: "{{ omit if nanny_agent_id is defined or nanny is defined else inventory_hostname }}"
    state: revoked
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  register: agent_revocation
  failed_when: false # the next task reports the error with advice
  when: agent_to_revoke != ""

- name: Report why the agent was not revoked
  ansible.builtin.fail:
    msg: >-
      The agent {{ agent_to_revoke }} was not revoked, so it stays installed. {{ agent_revocation.msg | default('') }}
      Revoking needs a token with the scopes read and admin. To remove the agent without revoking it, add
      -e agent_revoke=false.
  when:
    - agent_to_revoke != ""
    - agent_revocation.agent is not defined
    - not (agent_plane_may_be_gone | default(false) and is_gone)
  vars:
    # An untrusted certificate shows that something still answers there.
    is_gone: >-
      {{ agent_revocation.status | default(0) == 404
         or (agent_revocation.code | default('') == 'unreachable' and 'CERTIFICATE' not in agent_revocation.msg) }}
