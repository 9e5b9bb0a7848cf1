---
breaking_changes:
  - order, rollout, schedule - a guest gets a snapshot or backup, service restarts, the health check and automatic
    recovery by default, and a rollout has a canary. Switch off a single safeguard with its option, such as
    ``protect=none``. ``careful=false`` switches nothing off.
  - order - a patch also fails if its target is degraded or needs repair, or if its health is unknown.
  - rollout - the module waits by default, for up to eight hours, and fails if the report needs attention. It does not
    wait for a window or an approval unless ``wait=true``. Set ``wait=false`` to return at once.
  - rollout - a rollout with a ``name`` starts again after it has ended, if updates are pending or its report needs
    attention. The name is optional.
  - schedule - an omitted option keeps its value in an existing schedule. To reset an option, set its default value.
  - The playbook ``patch`` patches only guests, always in a rollout with all safeguards; ``careful=true`` also reboots
    them if required. Use ``nanny-ops node patch`` for nodes, and the role ``patch`` for other hosts.
  - The playbook ``patch`` fails if all its guests are stopped.
removed_features:
  - rollout, schedule - the option ``halt_on`` is removed. A degraded guest always counts as failed.
  - The playbook ``patch`` no longer reads ``patch_careful``, ``patch_batches`` and ``patch_max_fail_percentage``.
minor_changes:
  - The playbook ``patch`` has the new variables ``patch_probes``, ``patch_restart_services``, ``patch_save_packages``
    and ``patch_recheck_minutes``.
  - agent, agent_info - with both ``agent_id`` and ``hostname``, the module checks that they name the same agent.
security_fixes:
  - Without an agent ID in the inventory, a node could name another node's agent, and have it revoked or obtain its
    token. The reported ID must now belong to the only agent with the host's name or address. Set ``nanny_agent_id``
    for a host that has another name in the inventory.
