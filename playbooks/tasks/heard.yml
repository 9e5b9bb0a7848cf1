---
- name: Restart the agent
  ansible.builtin.systemd_service:
    name: nanny-agent.service
    state: restarted

- name: Get the agent's status
  ansible.builtin.command:
    argv: [/opt/nanny-agent/bin/nanny-agent, status, --json]
  environment: {CREDENTIALS_DIRECTORY: /etc/credstore}
  register: heard_status
  changed_when: false # read-only
  failed_when: heard_status.rc not in [0, 1, 4, 5]
  until: >-
    heard_status.rc == 0 and (heard_status.stdout | from_json).health == "healthy"
    and (heard_status.stdout | from_json).daemon_pid is not none
  retries: "{{ (rotate_healthy_seconds | default(60) | int / 3) | int }}"
  delay: 3
