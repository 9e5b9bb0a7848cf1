---
minor_changes:
  - downgrade - new module that takes a recent update back and keeps the data, or searches for the harmful one.
  - patch - a version that a downgrade has taken back is left out, and reported as pinned.
