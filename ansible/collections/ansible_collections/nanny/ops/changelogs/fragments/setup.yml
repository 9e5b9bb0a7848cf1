---
minor_changes:
  - notification - new module that adds, changes and removes mail addresses, webhooks and heartbeats.
  - guest_exclusion - new module that excludes a guest from all patches, or includes it again.
  - hold - new options ``guest`` and ``cluster`` name a guest by its name or VMID.
  - control_plane role - an upgrade goes on without a backup if the database is empty.
  - control_plane role - with ``control_plane_token_is_change`` set to false, a temporary token is no change.
bugfixes:
  - order - the example of a reboot lacked ``vmid``, so in a play over guests it rebooted their node.
