---
# A host or guest needs a restart after an update: your tasks restart it, once per event.
- name: Handle required restarts
  hosts: localhost
  sources:
    - name: fleet
      nanny.ops.events:
        url: "{{ NANNY_OPS_URL }}"
        token: "{{ NANNY_OPS_TOKEN }}"
        kinds: [restart.needed]
        state_file: "{{ NANNY_OPS_STATE }}/restart_needed.seq"
        feedback: true
        limit_to_host: false
  rules:
    - name: A restart is needed
      condition: event.nanny.kind == "restart.needed"
      action:
        run_playbook:
          name: nanny.ops.follow_up
          extra_vars:
            nanny_tasks: "{{ NANNY_OPS_TASKS }}"
            nanny_done: "{{ NANNY_OPS_STATE }}/restart_needed"
