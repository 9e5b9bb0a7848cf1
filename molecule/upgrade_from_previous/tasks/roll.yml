---
# Rolls the version of roll_to out, with that of roll_back to go back to, and expects that nothing else changed.
- name: Roll it out
  ansible.builtin.include_tasks: ../../shared/tasks/play.yml
  vars:
    play_book: "{{ molecule_scenario_directory }}/../../playbooks/rollout_agents.yml"
    play_vars: {rollout_package: "{{ agent_debs[roll_to] }}", rollout_package_before: "{{ agent_debs[roll_back] }}"}

- name: Save the earlier state
  ansible.builtin.set_fact:
    before: "{{ seen }}"

- name: Look
  ansible.builtin.include_tasks: look.yml

- name: Expect another version and nothing else
  ansible.builtin.assert:
    that:
      - played.failed == []
      - seen.version == (agent_debs[roll_to] | basename).split('_')[1]
      - seen.version != before.version
      - seen.identity == before.identity
      - seen.health == ['healthy']
      - seen.settings == before.settings
      - seen.tasks == before.tasks
    fail_msg: "{{ [before, seen] | to_json }}"
    quiet: true
