---
bugfixes:
  - proxmox_access - revoke the grants of a token before deleting the token, because Proxmox VE otherwise warns about
    them in each command.
