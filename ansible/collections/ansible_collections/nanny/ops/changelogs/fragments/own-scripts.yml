---
breaking_changes:
  - >-
    agent role - an ``agent_policy`` without ``own_scripts`` allows only the scripts that came with the agent, also on a
    machine that has allowed others. For hooks and custom scripts in guests, add ``own_scripts: [guests]``.
