---
- name: Restart the agent without the secret
  ansible.builtin.command:
    argv: [systemctl, try-restart, nanny-agent.service]
  changed_when: false # a stopped agent is not started
  failed_when: false # the agent may have been removed
