---
- name: Patch
  ansible.builtin.import_playbook: ../shared/patch.yml
