---
# Removes the control plane, as control_plane_state says.
- name: Check that the agents were removed, since revoking them needs the control plane
  ansible.builtin.assert:
    that: failed_nodes == []
    fail_msg: >-
      The control plane stays, because the agents of {{ failed_nodes | join(', ') }} were not removed. Run this again
      when that is fixed, or leave these nodes out with --limit.
    quiet: true
  vars:
    failed_nodes: >-
      {{ query('nanny.ops.host_variables', *groups['nodes']) | selectattr('site_is_removed', 'defined')
         | rejectattr('site_is_removed') | map(attribute='inventory_hostname') | list }}

- name: Remove the control plane
  ansible.builtin.include_role:
    name: nanny.ops.control_plane

- name: Remove the token file and the CA certificate on the controller
  ansible.builtin.file:
    path: "{{ item | expanduser | realpath }}"
    state: absent
  loop: >-
    {{ [site_token_file | default(''), lookup('nanny.ops.token_file', inventory_file) | dirname,
        site_ca_file | default(inventory_dir ~ '/nanny-ops-ca.pem')] | select
       + query('nanny.ops.token_file', inventory_file, former=true) }}
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  when: control_plane_state == "purged"

- name: Say what remains of the control plane
  ansible.builtin.debug:
    msg: >-
      The control plane's data stays in /var/lib/nanny-ops and /var/backups/nanny-ops. To delete it, run this again with
      -e control_plane_state=purged.
  when: control_plane_state == "absent"
