# Alert rules for /api/rollouts/metrics, scraped as the job nanny-ops-rollouts, and for /api/upkeep/metrics.
# All control planes of a database report the same values, so each rule drops the label instance.
---
groups:
  - name: nanny-ops
    rules:
      - alert: NannyNeedsAttention
        expr: max without (instance) (nanny_condition{state!="works"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "A patch has left {{ $labels.name }} in the condition {{ $labels.state }}; see 'nanny-ops status'."
      - alert: NannyFailureWithoutCause
        expr: max without (instance) (nanny_failure_without_cause) == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} has a failure whose cause is not known; see 'nanny-ops status'."
      - alert: NannyRolloutHalted
        expr: max without (instance) (nanny_rollout_halted) == 1
        labels: {severity: critical}
        annotations:
          summary: "Rollout {{ $labels.name }} is halted; see 'nanny-ops rollout show {{ $labels.rollout }}'."
      - alert: NannyMaintenanceHalted
        expr: max without (instance) (nanny_maintenance_halted) == 1
        labels: {severity: critical}
        annotations:
          summary: "A node maintenance is halted; see 'nanny-ops node patch show {{ $labels.maintenance }}'."
      - alert: NannyApprovalPending
        expr: max without (instance, state) (nanny_rollouts{state="awaiting_approval"}) > 0
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "A plan of team {{ $labels.team }} awaits approval."
      # A window is missed while nothing can be scraped, so the last value before the gap is looked for a week back.
      - alert: NannyWindowMissed
        expr: |
          max without (instance) (nanny_schedule_missed_total)
          > (
            max without (instance) (last_over_time(nanny_schedule_missed_total[7d] offset 12h))
            or min without (instance) (min_over_time(nanny_schedule_missed_total[12h]))
          )
        labels: {severity: warning}
        annotations:
          summary: "Schedule {{ $labels.schedule }} has missed a window."
      - alert: NannyScheduleOverdue
        expr: time() - max without (instance) (nanny_schedule_next_timestamp_seconds) > 600
        labels: {severity: warning}
        annotations:
          summary: "Schedule {{ $labels.schedule }} is overdue; read the log of the control plane."
      - alert: NannyControlPlaneDown
        expr: absent(up{job="nanny-ops-rollouts"} == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No control plane can be scraped; windows may be missed."
