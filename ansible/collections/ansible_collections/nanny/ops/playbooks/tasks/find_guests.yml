---
# The first play of patch.yml. Each task runs once, and what it sets or registers applies to all hosts.
- name: Choose the control plane of the inventory nanny.ops.fleet, if there is one
  ansible.builtin.set_fact:
    patch_plane: >-
      {{ query('nanny.ops.host_variables', *ansible_play_batch) | selectattr('nanny_control_plane', 'defined')
         | map(attribute='nanny_control_plane') | first | default({}) }}

- name: Find each host among the guests
  ansible.builtin.set_fact:
    patch_matches: "{{ dict(ansible_play_batch | zip(item)) }}"
  # A loop of one item: in an argument, Ansible would repeat the lookup's error in a long chain of causes.
  loop: "{{ [query('nanny.ops.guest', *ansible_play_batch, **patch_plane)] }}"
  loop_control:
    label: all hosts

- name: Report why hosts are skipped
  ansible.builtin.debug:
    msg: "{{ patch_skipped | map('join', ' is skipped. ') }}"
  vars:
    patch_skipped: "{{ patch_matches.values() | rejectattr('guest') | items2dict('host', 'reason') | dictsort }}"
  when: patch_skipped != []

- name: Check that a guest is left
  ansible.builtin.assert:
    that: patch_matches.values() | selectattr('guest') | length > 0
    fail_msg: >-
      Nothing was patched. This playbook patches only guests, and every host was skipped for the reason above.
      'nanny-ops guest list' and the inventory nanny.ops.fleet show the guests that the control plane knows.
      Patch nodes with 'nanny-ops node patch', and other hosts with the role nanny.ops.patch.
    quiet: true

- name: Read the options of each guest
  nanny.ops.patch_options:
    hosts: "{{ patch_matches.values() | selectattr('guest') | map(attribute='host') }}"
  register: patch_options

- name: Choose the hosts of the next plays
  ansible.builtin.set_fact:
    patch_dry_run_hosts: "{{ patch_options.dry_runs | list }}"
    patch_rollout_hosts: "{{ patch_options.rollouts | map(attribute='hosts') | flatten }}"
  delegate_to: localhost
  delegate_facts: true
