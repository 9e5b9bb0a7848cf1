---
minor_changes:
  - order, rollout, schedule - new option ``portainer_stacks``, without which Portainer's stacks are only listed.
