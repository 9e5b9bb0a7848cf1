---
# The first part of patch.yml: ends the play for each host that is not a guest of the control plane.
- name: Choose the control plane of the inventory nanny.ops.fleet, if there is one  # noqa: run-once[task]
  ansible.builtin.set_fact:
    patch_plane: >-
      {{ query('nanny.ops.host_variables', *ansible_play_batch) | selectattr('nanny_control_plane', 'defined')
         | map(attribute='nanny_control_plane') | first | default({}) }}
  run_once: true

- name: Find each host among the guests  # noqa: run-once[task]
  ansible.builtin.set_fact:
    patch_matches: "{{ dict(ansible_play_batch | zip(item)) }}"
  # A loop of one item: in an argument, Ansible would repeat the lookup's error in a long chain of causes.
  loop: "{{ [query('nanny.ops.guest', *ansible_play_batch, **patch_plane)] }}"
  loop_control:
    label: all hosts
  run_once: true

- name: Report why the host is skipped
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} is skipped. {{ patch_matches[inventory_hostname].reason }}"
  when: patch_target is none

- name: Check that a guest is left  # noqa: run-once[task]
  ansible.builtin.assert:
    that: patch_matches.values() | selectattr('guest') | length > 0
    fail_msg: >-
      Nothing was patched. This playbook patches only guests, and every host was skipped for the reason above.
      'nanny-ops guest list' and the inventory nanny.ops.fleet show the guests that the control plane knows.
      Patch nodes with 'nanny-ops node patch', and other hosts with the role nanny.ops.patch.
    quiet: true
  run_once: true

- name: Skip the host
  ansible.builtin.meta: end_host
  when: patch_target is none
