---
bugfixes:
  - proxmox_access - new tokens get a lifetime that the token policy of Proxmox VE 9.3 allows.
