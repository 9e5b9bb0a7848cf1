---
# Run by this collection's rulebooks: the tasks in the file nanny_tasks, once per event, even across kills.
- name: Handle an event once
  hosts: localhost
  connection: local
  become: false
  gather_facts: false
  module_defaults:
    group/nanny.ops.nanny:
      token_file: "{{ lookup('nanny.ops.token_file') }}"
  tasks:
    - name: Check the facts before each task
      when: lookup('nanny.ops.check_facts')
      block:
        # Variables of the play would also apply to the hosts to which the admin's tasks delegate. The null value
        # cancels the inventory's ansible_become, and leaves the keyword become to those tasks.
        - name: Keep the inventory's connection variables away from the controller
          ansible.builtin.set_fact:
            ansible_become: null
            ansible_connection: local
            ansible_pipelining: true
            ansible_python_interpreter: "{{ ansible_playbook_python }}"
            ansible_remote_tmp: "{{ lookup('ansible.builtin.config', 'DEFAULT_LOCAL_TMP') }}"
            ansible_shell_executable: /bin/sh
            ansible_shell_type: sh

        - name: Claim the event
          nanny.ops.once:
            key: "{{ ansible_eda.event.meta.uuid }}"
            directory: "{{ nanny_done }}"
          register: nanny_taken

        - name: Skip completed work
          ansible.builtin.meta: end_play
          when: not nanny_taken.mine

        - name: Run the tasks for the event
          ansible.builtin.include_tasks: "{{ nanny_tasks }}"

        - name: Mark the event as done
          nanny.ops.once:
            key: "{{ ansible_eda.event.meta.uuid }}"
            directory: "{{ nanny_done }}"
            state: done
