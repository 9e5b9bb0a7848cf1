---
minor_changes:
  - downgrade - ``search`` is a bisection, and can be combined with ``allow_vendor``.
  - All modules with ``probes`` accept the kind ``check``, which runs a script in the target's ``checks.d``.
