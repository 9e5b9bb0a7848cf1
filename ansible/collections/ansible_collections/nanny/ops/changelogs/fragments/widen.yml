---
minor_changes:
  - rollout, schedule - new option ``widen`` of a ring; new careful schedules have it unless the ring has a
    ``concurrency``.
