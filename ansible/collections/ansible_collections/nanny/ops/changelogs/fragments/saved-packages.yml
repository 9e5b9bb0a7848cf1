---
minor_changes:
  - order, rollout, schedule - new options ``save_packages`` and ``auto_downgrade``.
