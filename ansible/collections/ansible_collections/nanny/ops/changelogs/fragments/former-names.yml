---
removed_features:
  - The module names ``operation``, ``operation_info``, ``package_exception`` and ``package_exception_info`` are
    removed. Use ``order``, ``order_info``, ``hold`` and ``hold_info``.
  - order, order_info - the option name ``operation_id`` is removed. Use ``order_id``.
  - order, order_info, hold_info - the return values ``operation``, ``operations`` and ``exceptions`` are removed. Use
    ``order``, ``orders`` and ``holds``.
  - patch - the return value ``operation`` and the fact ``patch_operation`` are removed. Use ``order`` and
    ``patch_order``.
  - proxmox_access - ``backup_age`` and ``guest_agents`` are removed from ``may`` and ``proxmox_access_look``. Delete
    them; the agent's helper reads this data.
breaking_changes:
  - The collection requires a control plane of its own version or newer. Upgrade the control plane first.
