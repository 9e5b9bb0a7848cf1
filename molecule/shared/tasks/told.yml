---
# Sets `played` like play.yml, without rc, for the last run of converge.yml: in a test, the idempotence run.
- name: Read the summary
  ansible.builtin.set_fact:
    played: "{{ lookup('ansible.builtin.file', molecule_ephemeral_directory ~ '/told.converge.yml.json') | from_json }}"
