---
minor_changes:
  - pause - new module that stops all changes, or allows them again.
  - window - new options ``guests`` and ``tags`` name the guests that are interrupted only in their windows.
  - downgrade, order, release_upgrade, rollout - new option ``emergency`` overrides the window of a guest.
  - site playbook - new list ``site_windows``.
