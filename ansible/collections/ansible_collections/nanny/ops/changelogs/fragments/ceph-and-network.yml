---
bugfixes:
  - patch role - a patch no longer upgrades Ceph daemons to another major release; it skips that source and warns.
  - patch role - the check of a node's next boot reads the network configuration with ifupdown2,
    and reports pending SDN changes.
