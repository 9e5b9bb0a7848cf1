---
# This comes before the revocation, after which the control plane no longer answers the agent.
- name: Wait until no run needs the node
  ansible.builtin.command:
    argv: ["{{ agent_home }}/bin/python", -I, -B, -m, nanny_ops.cli.node.join.open_runs, "{{ agent_job_seconds }}"]
    removes: "{{ agent_home }}/bin/python"
  register: agent_open_runs
  changed_when: false # read-only
  failed_when: false # the next task reports it; an agent before 0.11.0 exits with 1

- name: Report the run that is still open
  ansible.builtin.fail:
    msg: "{{ agent_open_runs.stderr }}"
  when: agent_open_runs.rc | default(0) == 3
