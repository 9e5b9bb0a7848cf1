---
minor_changes:
  - downgrade, order, release_upgrade - new return value ``record`` with the result as labelled fields, such as Status,
    Failure and Data loss. ``msg`` shows the same fields in the same order as e-mails, the command line and the console.
    With a control plane before 0.9.0, ``record`` is null and ``msg`` gives the reason as before.
  - guest_info, order_info, rollout, rollout_info - failure details, patches, report items and rollout targets contain a
    ``record``.
  - night playbook, patch playbook, rollout - show the summary of the report, with the labelled fields of each guest.
  - The documentation, task names and messages use standard terms. Each module that patches states which safeguards it
    applies by default.
  - proxmox_access - the texts in ``changes`` use the verbs create, add, remove and revoke.
