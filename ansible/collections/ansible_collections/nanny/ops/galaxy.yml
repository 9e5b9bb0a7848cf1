---
namespace: nanny
name: ops
version: 0.11.0
readme: README.md
authors:
  - The authors of nanny-ops
description: Patch Proxmox VE clusters through the control plane of nanny-ops.
license_file: COPYING
tags:
  - infrastructure
  - linux
  - patching
  - proxmox
  - virtualization
dependencies: {}
build_ignore:
  - .ansible
  - .ansible-lint
  - .gitignore
  - .pytest_cache
  - .ruff_cache
  - changelogs/.plugin-cache.yaml
  - ruff.toml
  - tests
  - "*.tar.gz"
  - "**/__pycache__"
