---
# The part of patch.yml that installs. A rollout has one set of options, so guests whose variables differ, as by a hold
# in host_vars, get rollouts of their own, one after the other. The recap counts a rollout for the first guest.
- name: Collect the options of each guest
  ansible.builtin.set_fact:
    patch_guest_id: "{{ patch_target.guest_id }}"
    patch_terms:
      mode: "{{ patch_mode | default(omit) }}"
      reboot: "{{ omit if careful | default(false) | bool else 'never' }}"
      security_only: "{{ patch_security_only | default(omit) }}"
      only: "{{ patch_only | default(omit) }}"
      exclude: "{{ patch_left | default(omit, true) }}"
      script_args: "{{ patch_script_args | default(omit) }}"
      dist_upgrade: "{{ patch_dist_upgrade | default(omit) }}"
      autoremove: "{{ patch_autoremove | default(omit) }}"
      conffiles: "{{ patch_conffiles | default(omit) }}"
      repair: "{{ patch_repair | default(omit) }}"
      lock_timeout_seconds: "{{ patch_lock_timeout_seconds | default(omit) }}"
      timeout_seconds: "{{ patch_timeout_seconds | default(omit) }}"
      protect: "{{ patch_protect | default(omit) }}"
      rollback: "{{ patch_rollback | default(omit) }}"
      probes: "{{ patch_probes | default(omit) }}"
      restart_services: "{{ patch_restart_services | default(omit) }}"
      save_packages: "{{ patch_save_packages | default(omit) }}"
      recheck_minutes: "{{ patch_recheck_minutes | default(omit) }}"
      run_updaters: "{{ patch_run_updaters | default(omit) }}"

- name: Patch the guests in a rollout with snapshot and rollback  # noqa: run-once[task]
  nanny.ops.rollout:
    url: "{{ patch_plane.url | default(omit) }}"
    ca_file: "{{ patch_plane.ca_file | default(omit, true) }}"
    validate_certs: "{{ patch_plane.validate_certs | default(omit) }}"
    careful: true # nobody is there to resume a halted rollout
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
  # A rollout without a guest to patch is refused. The last task judges these, since another rollout may have run.
  failed_when:
    - patch_rollout is failed
    - patch_rollout.details.left_out.why | default("") not in ["excluded", "window", "stopped", "template"]

- name: Show the report  # noqa: run-once[task]
  ansible.builtin.debug:
    msg: "{{ patch_rollout.results | map(attribute='msg') | map('split', '\n') | flatten }}"
  run_once: true

- name: Check that a guest could be patched  # noqa: run-once[task]
  ansible.builtin.assert:
    that: >-
      patch_rollout.results | selectattr('rollout', 'defined') | length > 0
      or patch_rollout.results | map(attribute='details.left_out.why') | reject('==', 'template') | unique | sort
      in [['excluded'], ['window'], ['excluded', 'window']]
    fail_msg: Nothing was patched, for the reason above. Start the guests, or exclude them.
    quiet: true
  run_once: true
