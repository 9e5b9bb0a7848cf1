---
minor_changes:
  - rollout - new option ``careful`` gives a rollout all that a careful schedule does. The task waits, returns the
    report, and fails exactly if that report needs attention.
  - order, rollout - warn of each target that needs repair, also after an earlier patch.
  - schedule_info - each schedule has ``unprotected``, and one that installs without protection causes a warning.
