---
minor_changes:
  - schedule - new option ``maintenance.remove_snapshots``, which a new careful schedule for nodes has by default.
