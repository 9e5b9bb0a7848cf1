---
bugfixes:
  - agent role, uninstall playbook - a removal waits while a run needs the node, and fails with the ID of the run after
    ``agent_job_seconds``.
  - agent role, uninstall playbook - a removal takes the pins of admins' holds from the node and its running guests.
