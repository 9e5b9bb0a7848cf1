---
bugfixes:
  - patch role - the check of the next boot reads the EFI variables of systemd-boot, and reports an ESP whose default is
    left over from a removed kernel pin. The advice for removing a pin includes ``proxmox-boot-tool refresh``.
minor_changes:
  - agent role - purging also removes the hook of dpkg that protects a kernel pin.
