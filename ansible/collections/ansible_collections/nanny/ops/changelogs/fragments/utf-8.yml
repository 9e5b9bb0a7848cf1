---
breaking_changes:
  - Scripts, token files, keys and certificates must be in UTF-8, with or without a byte-order mark.
    Convert files in UTF-16.
