---
argument_specs:
  Facts:
    short_description: Check that hosts are reachable, and show their system and the free space on /
    options:
      least_free_mb:
        type: int
        description: MiB that must be free on /.
        default: 512
nanny_ops:
  changes: false
  timeout_seconds: 900
