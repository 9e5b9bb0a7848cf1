---
- name: Run the role with the version
  ansible.builtin.include_tasks: ../../shared/tasks/play.yml
  vars:
    play_book: "{{ molecule_scenario_directory }}/converge.yml"
    play_vars: {agent_package: "{{ agent_debs[version] }}"}

- name: Get the running version
  ansible.builtin.command:
    argv: [nanny-agent, --version]
  register: installed
  changed_when: false # read-only

- name: Check the result
  ansible.builtin.assert:
    that: installed.stdout == "nanny-agent " ~ version
    quiet: true
