---
removed_features:
  - rollout, schedule - the option ``max_rollbacks`` is removed, since no run rolls a guest back twice.
    Delete it from your tasks.
  - order, rollout, schedule - the option ``auto_downgrade`` is removed, since a downgrade is always the first remedy.
