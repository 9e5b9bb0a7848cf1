---
# Records all files of a machine, on the machine, for compare_files.yml; files_without are paths to leave out.
- name: Record all files
  ansible.builtin.script:
    cmd: >-
      {{ molecule_scenario_directory }}/../../tests/support/machines/file_tree.py remember /run/molecule-files.json
      {% for path in files_without | default([]) %} --without {{ path }}{% endfor %}
    executable: python3
  changed_when: false # writes only a temporary file
