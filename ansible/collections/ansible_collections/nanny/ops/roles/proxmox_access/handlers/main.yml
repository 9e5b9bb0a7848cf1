---
- name: Restart the agent without the secret
  ansible.builtin.command:
    argv: [systemctl, try-restart, nanny-agent.service]
  changed_when: false # a stopped agent is not started
  failed_when: false # the agent may have been removed
  when: lookup('nanny.ops.check_facts')

# A handler runs after the role agent has written the new secrets.
- name: Remove the former tokens
  ansible.builtin.include_tasks: "{{ role_path }}/tasks/retire.yml"
  when:
    - lookup('nanny.ops.check_facts')
    - not ansible_check_mode
