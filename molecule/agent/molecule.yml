---
# The role agent on Debian 12 and 13: installation, drift, version changes and removal.
platforms:
  - name: debian12
    image: bookworm
  - name: debian13
    image: trixie
provisioner:
  inventory:
    host_vars:
      debian12:
        # A directory of systemd in Debian 13 and later; it stays, since others may have added files.
        files_expected: ["came: /etc/credstore"]
    group_vars:
      all:
        version_before: 9.0.0
        version_after: 9.0.1
        agent_versions: ["{{ version_before }}", "{{ version_after }}"]
        agent_package: "{{ agent_debs[version_before] }}"
        agent_policy: {modes: [dry-run, apply], targets: [host, 101], dry_runs_anytime: true, own_scripts: []}
        agent_settings: {metrics_interval: 5}
        agent_pve_token: nanny@pve!agent=00000000-0000-0000-0000-000000000000
