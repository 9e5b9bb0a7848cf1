---
# Plays a playbook on the scenario's inventory, in a separate process, and sets `played` to its summary:
#   rc       the exit code
#   changed  host -> names of the tasks that changed something, in their order
#   done     host -> names of all tasks that were done
#   failed   list of {host, task, message}; includes rescued tasks
# Requires play_book, an absolute path or a name in the collection; takes play_vars (a dictionary), play_options (a
# list), play_fails (true where it has to fail).
# play_vars is visible in the process list, so it must hold no secrets.
- name: Create a file for the summary
  ansible.builtin.tempfile:
    path: "{{ molecule_ephemeral_directory }}"
    prefix: told.
  register: play_told
  delegate_to: localhost
  run_once: true
  changed_when: false # a test file, removed with the scenario

- name: Run the playbook
  ansible.builtin.command:
    argv: >-
      {{ ['ansible-playbook', '--inventory', lookup('ansible.builtin.env', 'MOLECULE_INVENTORY_FILE') | dirname,
          '--extra-vars', play_vars | default({}) | to_json] + play_options | default([]) + [play_book] }}
  environment:
    MOLECULE_TOLD: "{{ play_told.path }}"
  register: play_ended
  delegate_to: localhost
  run_once: true
  changed_when: false # changes are in the summary
  failed_when: (play_ended.rc != 0) != (play_fails | default(false))

- name: Read the summary
  ansible.builtin.set_fact:
    played: "{{ lookup('ansible.builtin.file', play_told.path) | from_json | combine({'rc': play_ended.rc}) }}"
