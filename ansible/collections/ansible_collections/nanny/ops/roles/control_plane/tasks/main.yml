---
- name: Check the facts before each task
  when: lookup('nanny.ops.check_facts')
  block:
    - name: Install, configure and start
      ansible.builtin.include_tasks: present.yml
      when: control_plane_state == "present"

    - name: Remove
      ansible.builtin.include_tasks: absent.yml
      when: control_plane_state != "present"
