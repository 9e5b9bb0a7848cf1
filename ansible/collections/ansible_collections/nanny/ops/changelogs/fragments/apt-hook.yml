---
bugfixes:
  - patch role - if a hook of apt refuses some packages, as apt-listbugs does, the others are installed.
