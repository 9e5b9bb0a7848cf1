---
bugfixes:
  - patch role - a full upgrade with apt also installs the new packages that apt's own upgrade adds.
