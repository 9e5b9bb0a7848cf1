---
# The part of patch.yml that installs. A rollout has one set of options, so guests whose variables differ, as by a hold
# in host_vars, get rollouts of their own, one after the other. The recap counts a rollout for the first guest.
- name: Patch the guests in a rollout with snapshot and rollback
  nanny.ops.rollout:
    url: "{{ patch_plane.url | default(omit) }}"
    ca_file: "{{ patch_plane.ca_file | default(omit, true) }}"
    validate_certs: "{{ patch_plane.validate_certs | default(omit) }}"
    careful: true # nobody is there to resume a halted rollout
    select:
      guest_ids: "{{ item.hosts | map('extract', patch_matches, ['guest', 'guest_id']) }}"
  module_defaults:
    nanny.ops.rollout: "{{ item.options }}"
  loop: "{{ patch_options.rollouts }}"
  loop_control:
    label: "{{ item.options }}"
  delegate_to: localhost
  vars:
    ansible_become: false
    ansible_connection: local
    ansible_pipelining: true
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
    ansible_shell_executable: /bin/sh
    ansible_shell_type: sh
  register: patch_rollout
  # A rollout without a guest to patch is refused. The last task judges these, since another rollout may have run.
  failed_when:
    - patch_rollout is failed
    - patch_rollout.details.left_out.why | default("") not in ["excluded", "window", "stopped", "template"]

- name: Show the report
  ansible.builtin.debug:
    msg: "{{ patch_rollout.results | map(attribute='msg') | map('split', '\n') | flatten }}"

- name: Check that a guest could be patched
  ansible.builtin.assert:
    that: >-
      patch_rollout.results | selectattr('rollout', 'defined') | length > 0
      or patch_rollout.results | map(attribute='details.left_out.why') | reject('==', 'template') | unique | sort
      in [['excluded'], ['window'], ['excluded', 'window']]
    fail_msg: Nothing was patched, for the reason above. Start the guests, or exclude them.
    quiet: true
