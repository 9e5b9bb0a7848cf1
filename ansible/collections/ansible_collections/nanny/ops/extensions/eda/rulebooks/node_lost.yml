---
# A node, a cluster's quorum or a backup is lost: your tasks send a notification, once per event.
- name: Handle lost nodes
  hosts: localhost
  sources:
    - name: fleet
      nanny.ops.events:
        url: "{{ NANNY_OPS_URL }}"
        token: "{{ NANNY_OPS_TOKEN }}"
        kinds: [node.offline, node.resting, quorum.lost, backup.failed]
        state_file: "{{ NANNY_OPS_STATE }}/node_lost.seq"
        feedback: true
        limit_to_host: false
  rules:
    - name: A node, quorum or backup is lost
      condition: event.nanny.kind in ["node.offline", "node.resting", "quorum.lost", "backup.failed"]
      action:
        run_playbook:
          name: nanny.ops.follow_up
          extra_vars:
            nanny_tasks: "{{ NANNY_OPS_TASKS }}"
            nanny_done: "{{ NANNY_OPS_STATE }}/node_lost"
