---
minor_changes:
  - night playbook - new; it patches all guests carefully, and fails exactly if something needs attention.
  - site playbook - is now in the collection, and finds its packages beside the inventory or in ``dist``.
  - patch playbook - is now in the collection, and warns before a patch without a snapshot.
  - investigation, order, release_upgrade - new options ``guest`` and ``cluster``; ``vmid`` alone names a guest too.
  - downgrade - also takes an image of a Compose project back.
  - agent role - a removal names the pins that stay in the guests.
