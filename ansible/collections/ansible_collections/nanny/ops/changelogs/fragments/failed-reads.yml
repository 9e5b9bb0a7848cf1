---
bugfixes:
  - patch role - a failed read of the apt pin file or of the installed packages no longer removes the pins.
