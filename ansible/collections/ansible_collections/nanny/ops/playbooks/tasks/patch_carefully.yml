---
# The part of patch.yml for careful=true. A rollout has one set of options, so guests whose variables differ, as by
# a hold in host_vars, get rollouts of their own, one after the other. The recap counts a rollout for the first guest.
- name: Collect the options of each guest
  ansible.builtin.set_fact:
    patch_guest_id: "{{ patch_target.guest_id }}"
    patch_terms:
      mode: "{{ patch_mode | default('apply') }}"
      security_only: "{{ patch_security_only | default(omit) }}"
      only: "{{ patch_only | default(omit) }}"
      exclude: "{{ patch_left }}"
      script_args: "{{ patch_script_args | default(omit) }}"
      dist_upgrade: "{{ patch_dist_upgrade | default(omit) }}"
      autoremove: "{{ patch_autoremove | default(omit) }}"
      conffiles: "{{ patch_conffiles | default(omit) }}"
      repair: "{{ patch_repair | default(omit) }}"
      lock_timeout_seconds: "{{ patch_lock_timeout_seconds | default(omit) }}"
      timeout_seconds: "{{ patch_timeout_seconds | default(omit) }}"
      protect: "{{ patch_protect | default(omit) }}"
      rollback: "{{ patch_rollback | default(omit) }}"
      run_updaters: "{{ patch_run_updaters | default(omit) }}"

- name: Patch the guests in a rollout with snapshot and rollback  # noqa: run-once[task]
  nanny.ops.rollout:
    url: "{{ patch_plane.url | default(omit) }}"
    ca_file: "{{ patch_plane.ca_file | default(omit, true) }}"
    validate_certs: "{{ patch_plane.validate_certs | default(omit) }}"
    careful: true
    select:
      guest_ids: "{{ patch_guests | selectattr('patch_terms', '==', item) | map(attribute='patch_guest_id') }}"
  module_defaults:
    nanny.ops.rollout: "{{ item }}"
  loop: "{{ patch_guests | map(attribute='patch_terms') | unique }}"
  run_once: true
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
    patch_guests: "{{ query('nanny.ops.host_variables', *ansible_play_batch) | selectattr('patch_terms', 'defined') }}"
  register: patch_rollout
  # A rollout without a guest to patch is refused, but these guests need no attention.
  failed_when:
    - patch_rollout is failed
    - patch_rollout.details.left_out.why | default("") not in ["excluded", "stopped", "template"]
  when: not ansible_check_mode

- name: Show the report  # noqa: run-once[task]
  ansible.builtin.debug:
    msg: "{{ patch_rollout.results | map(attribute='msg') | map('split', '\n') | flatten }}"
  run_once: true
  when: not ansible_check_mode

# This comes last, so that one wrong entry in the inventory does not keep updates from the other guests.
- name: Check that all guests were identified  # noqa: run-once[task]
  ansible.builtin.assert:
    that: patch_unidentified == []
    fail_msg: "{{ ['These hosts were not patched.'] + patch_unidentified | map('join', ': ') }}"
    quiet: true
  vars:
    patch_unidentified: >-
      {{ patch_matches.values() | selectattr('needs_attention') | items2dict('host', 'reason') | dictsort }}
  run_once: true
