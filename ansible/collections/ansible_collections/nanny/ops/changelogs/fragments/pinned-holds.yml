---
minor_changes:
  - hold - the hold of an admin is also pinned in the own apt of each guest,
    so unattended-upgrades and the role ``patch`` obey it.
