---
# Runs your tasks once after each patch, whatever its result.
- name: Handle ended patches
  hosts: localhost
  sources:
    - name: fleet
      nanny.ops.events:
        url: "{{ NANNY_OPS_URL }}"
        token: "{{ NANNY_OPS_TOKEN }}"
        kinds: [patch.ended, gap]
        state_file: "{{ NANNY_OPS_STATE }}/patch_ended.seq"
        feedback: true
        limit_to_host: false
  rules:
    - name: A patch has ended, or events were missed
      condition: event.nanny.kind in ["patch.ended", "gap"]
      action:
        run_playbook:
          name: nanny.ops.follow_up
          extra_vars:
            nanny_tasks: "{{ NANNY_OPS_TASKS }}"
            nanny_done: "{{ NANNY_OPS_STATE }}/patch_ended"
