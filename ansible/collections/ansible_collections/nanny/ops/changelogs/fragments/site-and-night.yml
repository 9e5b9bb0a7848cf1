---
minor_changes:
  - night playbook - new; it patches all guests carefully, and fails exactly if something needs attention.
  - site playbook - is now in the collection, and finds its packages beside the inventory or in ``dist``.
  - patch playbook - is now in the collection, and warns before a patch without a snapshot.
