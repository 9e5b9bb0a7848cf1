---
- name: Start the helper's socket
  ansible.builtin.systemd_service:
    name: nanny-agent-helper.socket
    enabled: true
    state: started

- name: Start the agent
  ansible.builtin.systemd_service:
    name: nanny-agent.service
    enabled: true
    state: started
  register: agent_started
  when: agent_enrolment != "none" or agent_identity.stat.exists

- name: Restart changed services
  ansible.builtin.meta: flush_handlers

- name: Wait for the agent's first report
  ansible.builtin.command:
    argv: ["{{ agent_program }}", status, --json]
  register: agent_status
  changed_when: false # read-only
  failed_when: agent_status.rc not in [0, 1, 5]
  check_mode: false
  until: agent_status.rc == 0 and (agent_status.stdout | from_json).health == "healthy"
  retries: "{{ (agent_healthy_seconds | int / 3) | int }}"
  delay: 3
  when:
    - agent_healthy_seconds | int > 0
    - agent_enrolment != "none" or agent_identity.stat.exists
    - not ansible_check_mode or agent_started is not changed # an agent that is not started cannot report
