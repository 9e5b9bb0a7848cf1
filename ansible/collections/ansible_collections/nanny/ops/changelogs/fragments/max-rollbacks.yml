---
removed_features:
  - rollout, schedule - the option ``max_rollbacks`` is removed, since no run rolls a guest back twice. Delete it from your tasks.
