---
- name: Prepare
  hosts: all
  gather_facts: false
  tasks:
    - name: Build two versions
      ansible.builtin.include_tasks: ../shared/tasks/agent_package.yml

    - name: Record all files before the run
      ansible.builtin.include_tasks: ../shared/tasks/remember_files.yml
