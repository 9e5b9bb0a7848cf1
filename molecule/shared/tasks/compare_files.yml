---
# Compares all files of a machine with those that remember_files.yml has recorded, with the same files_without. Fails
# if a file was added, removed or changed, unless files_expected has the same line.
- name: Compare all files
  ansible.builtin.script:
    cmd: >-
      {{ molecule_scenario_directory }}/../../tests/support/machines/file_tree.py compare /run/molecule-files.json
      {% for path in files_without | default([]) %} --without {{ path }}{% endfor %}
    executable: python3
  changed_when: false # read-only
  register: files_compared

- name: Expect only the listed differences
  ansible.builtin.assert:
    that: (files_compared.stdout | trim | from_json) == files_expected | default([])
    fail_msg: "{{ files_compared.stdout | trim }}"
    quiet: true
