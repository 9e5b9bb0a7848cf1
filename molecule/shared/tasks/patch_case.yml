---
# Runs the role patch on one host with case_vars, and expects case_outcome; told has the report afterwards.
# case_reason is a pattern that the reason must match; case_changed is whether the host reports a change.
- name: Run the playbook
  ansible.builtin.include_tasks: play.yml
  vars:
    play_book: "{{ molecule_scenario_directory }}/../shared/patch.yml"
    play_options: [--limit, "{{ case_target }}"]
    play_vars: "{{ case_usual | combine(case_vars | default({})) }}"
    play_fails: "{{ case_outcome not in ['ok', 'nothing_to_do'] + play_vars.patch_accept | default([]) }}"
    case_usual:
      patch_report_directory: "{{ molecule_ephemeral_directory }}"

- name: Read the report
  ansible.builtin.set_fact:
    told: "{{ lookup('ansible.builtin.file', molecule_ephemeral_directory ~ '/' ~ case_target ~ '.json') | from_json }}"

- name: Check the outcome
  ansible.builtin.assert:
    that:
      - told.outcome == case_outcome
      - told.reason is search(case_reason | default(''))
      - ("Patch" in played.changed[case_target] | default([])) == case_changed | default(false)
    fail_msg: "{{ told | to_json }} {{ played | to_json }}"
    quiet: true
