---
# Agentless patches of RPM packages, by dnf and by zypper over SSH. The managers and their packages are
# real, the systems around them are a Debian under another name.
platforms:
  - name: dnf1
    image: fedora
  - name: zypper1
    image: opensuse
provisioner:
  inventory:
    group_vars:
      all:
        testbed_control_plane: false
        # Changed by queries: counters of rpm, dnf's list of names for completion, zypper's id of an installation.
        files_without:
          - /var/lib/rpm/rpmdb.sqlite-shm
          - /var/lib/rpm/rpmdb.sqlite-wal
          - /var/cache/dnf/packages.db
          - /var/lib/zypp
