---
minor_changes:
  - order, rollout, schedule - new option ``replace_packages``.
