---
minor_changes:
  - Modules, plugins and the role ``agent`` read ``NANNY_URL``, ``NANNY_TOKEN`` and ``NANNY_CA_FILE``, as the command
    line does. The variables that begin with ``NANNY_OPS_`` still work, and take precedence.
