---
- name: Check the facts before each task
  when: lookup('nanny.ops.check_facts')
  block:
    - name: Install, configure and start
      ansible.builtin.include_tasks: present.yml
      when: agent_state == "present"

    # Revoking comes first, because the purge deletes the agent's ID, which a repeated run would need.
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
