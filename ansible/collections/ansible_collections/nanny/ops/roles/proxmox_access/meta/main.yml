---
galaxy_info:
  author: The authors of nanny-ops
  description: Give agents least-privilege access to Proxmox VE
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions:
        - bookworm
        - trixie
dependencies: []
