# A copy of ansible/collections/ansible_collections/nanny/ops/playbooks/tasks/revoke_agent.yml; see ./run docs.
---
# Revokes the agents of the play. The token file cannot do that, so the control plane's host makes a temporary token;
# its tasks are delegated, because --limit may leave that host out. If there is no such host, or it has no
# control_plane_admin_email, NANNY_URL and NANNY_TOKEN are used.
- name: Read the agent's identity
  ansible.builtin.include_role:
    name: nanny.ops.agent
    tasks_from: identity

- name: Revoke
  when: query('nanny.ops.host_variables', *ansible_play_hosts) | map(attribute='agent_to_revoke', default='') is any
  vars:
    site_plane_host: "{{ groups['control_plane'] | default([]) | first | default('') }}"
    site_plane: "{{ lookup('nanny.ops.host_variables', site_plane_host) if site_plane_host else {} }}"
    site_plane_account: "{{ site_plane.control_plane_admin_email | default('') }}"
    site_plane_url: "{{ site_plane_found.stdout | default('') }}"
    site_plane_ca: "{{ site_plane.site_ca_file | default(site_plane.inventory_dir ~ '/nanny-ops-ca.pem') }}"
    control_plane_ca_file: "{{ site_plane_ca if site_plane_ca is file else '' }}"
    control_plane_token_is_change: false
  block:
    # Not run_once, with which an unreachable host ends the play in spite of ignore_unreachable.
    - name: Ask the control plane's host for its address
      ansible.builtin.command:
        argv:
          - sh
          - -c
          - |
            [ -x /usr/local/sbin/nanny-ops-admin ] || exit 0
            sed --quiet 's/^public_url *= *"\(.*\)".*/\1/p' /etc/nanny-ops/control.toml
      delegate_to: "{{ site_plane_host or inventory_hostname }}"
      register: site_plane_found
      changed_when: false # read-only
      ignore_unreachable: true # a control plane that is gone must not keep the agents on the nodes
      check_mode: false
      when: site_plane_host != "" and site_plane_account != ""

    - name: Create a temporary token
      ansible.builtin.include_role:
        name: nanny.ops.control_plane
        tasks_from: token
        apply:
          delegate_to: "{{ site_plane_host }}"
          run_once: true
      vars:
        control_plane_admin_email: "{{ site_plane_account }}"
        control_plane_token_name: uninstall
        control_plane_token_minutes: 15
        control_plane_token_scopes: [read, admin]
      when: site_plane_url != ""

    - name: Revoke with the temporary token
      ansible.builtin.include_role:
        name: nanny.ops.agent
        tasks_from: revoke
      vars:
        agent_operator_url: "{{ site_plane_url }}"
        agent_operator_token: "{{ control_plane_token.token }}"
        agent_operator_ca_file: "{{ control_plane_ca_file }}"
        agent_plane_may_be_gone: true
      when: site_plane_url != "" and control_plane_token is defined

    - name: Revoke with the token of the environment
      ansible.builtin.include_role:
        name: nanny.ops.agent
        tasks_from: revoke
      vars:
        agent_plane_may_be_gone: true
      when:
        - site_plane_url == ""
        - query('ansible.builtin.env', 'NANNY_TOKEN', 'NANNY_OPS_TOKEN') is any or agent_operator_token is defined

    - name: Report what check mode skips
      ansible.builtin.debug:
        msg: The agent {{ agent_to_revoke }} would be revoked at {{ site_plane_url }}.
      changed_when: true
      when: ansible_check_mode and site_plane_url != "" and agent_to_revoke != ""
  always:
    - name: Revoke the temporary token
      ansible.builtin.include_role:
        name: nanny.ops.control_plane
        tasks_from: token_end
        apply:
          run_once: true
          ignore_errors: true # a control plane that does not answer lets the token expire
      vars:
        control_plane_url: "{{ site_plane_url }}"
      when: control_plane_token is defined
