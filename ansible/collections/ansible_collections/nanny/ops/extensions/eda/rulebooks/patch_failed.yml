---
# A patch needs attention: your tasks send a notification, once per patch.
- name: Handle failed patches
  hosts: localhost
  sources:
    - name: fleet
      nanny.ops.events:
        url: "{{ NANNY_OPS_URL }}"
        token: "{{ NANNY_OPS_TOKEN }}"
        kinds: [patch.ended, gap]
        state_file: "{{ NANNY_OPS_STATE }}/patch_failed.seq"
        feedback: true
        limit_to_host: false
  rules:
    - name: A patch needs attention
      condition: >-
        event.nanny.kind == "patch.ended"
        and (event.nanny.detail.outcome not in ["ok", "nothing_to_do"]
        or event.nanny.detail.verdict in ["degraded", "unknown"])
      action:
        run_playbook:
          name: nanny.ops.follow_up
          extra_vars:
            nanny_tasks: "{{ NANNY_OPS_TASKS }}"
            nanny_done: "{{ NANNY_OPS_STATE }}/patch_failed"

    - name: Events were missed
      condition: event.nanny.kind == "gap"
      action:
        run_playbook:
          name: nanny.ops.follow_up
          extra_vars:
            nanny_tasks: "{{ NANNY_OPS_TASKS }}"
            nanny_done: "{{ NANNY_OPS_STATE }}/patch_failed"
