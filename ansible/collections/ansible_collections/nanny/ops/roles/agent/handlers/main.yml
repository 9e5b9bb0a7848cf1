---
- name: Restart the agent
  ansible.builtin.systemd_service:
    name: nanny-agent.service
    state: restarted
  when:
    - lookup('nanny.ops.check_facts')
    - agent_identity.stat.exists # a newly enrolled agent is started later
    - not ansible_check_mode or agent_is_there
