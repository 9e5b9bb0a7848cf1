---
- name: Check the facts before each task
  when: lookup('nanny.ops.check_facts')
  block:
    - name: Install, configure and start
      ansible.builtin.include_tasks: present.yml
      when: agent_state == "present"

    - name: Wait for open runs
      ansible.builtin.include_tasks: open_runs.yml
      when: agent_state != "present"

    # Revoking comes before the removal, because a repeated run needs the agent's ID, which the purge deletes.
    - name: Revoke
      ansible.builtin.include_tasks: "{{ agent_step }}"
      loop: [identity.yml, revoke.yml]
      loop_control:
        loop_var: agent_step
      when: agent_state == "purged" and agent_revoke | bool

    - name: Remove
      ansible.builtin.include_tasks: "{{ agent_step }}"
      loop: [stop.yml, absent.yml]
      loop_control:
        loop_var: agent_step
      when: agent_state != "present"
