---
galaxy_info:
  author: The authors of nanny-ops
  description: Patch hosts and containers without an agent of nanny-ops
  license: GPL-3.0-or-later
  min_ansible_version: "2.19"
  platforms:
    - name: Debian
      versions:
        - bullseye
        - bookworm
        - trixie
dependencies: []
