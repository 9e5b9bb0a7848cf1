---
minor_changes:
  - patch playbook - no task runs for each host before the first dry run or the rollout, so a run of hundreds of guests
    starts within seconds. One task lists the skipped hosts.
