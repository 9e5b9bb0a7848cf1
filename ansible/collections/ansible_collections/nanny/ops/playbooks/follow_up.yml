---
# Run by this collection's rulebooks: the tasks in the file nanny_tasks, once per event, even across kills.
- name: Handle an event once
  hosts: localhost
  connection: local
  gather_facts: false
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
  tasks:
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
