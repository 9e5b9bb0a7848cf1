---
# An agent of the previous version is upgraded by the rollout and rolled back: identity, settings and orders stay.
# The previous version is the last commit in tests/support/released.py.
platforms:
  - name: upgraded
    image: trixie
    updates: true
provisioner:
  inventory:
    group_vars:
      all:
        agent_versions: [previous, current]
        agent_package: "{{ agent_debs['previous'] }}"
        agent_policy: {operations: [patch], targets: [host], dry_runs_anytime: true}
        agent_settings: {metrics_interval: 5}
        # What must be the same after any change of versions.
        lasting:
          - /etc/nanny-ops/agent.toml
          - /etc/nanny-ops/policy.toml
          - /etc/nanny-ops/ca.pem
