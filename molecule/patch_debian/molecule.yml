---
# Patches without agent: Debian 12 and 13 over SSH, and a container without Python through its node by pct.
platforms:
  - name: debian12
    image: bookworm
    updates: true
  - name: debian13
    image: trixie
    updates: true
    lab: true
ansible:
  cfg:
    defaults:
      # The second one holds community.proxmox, fetched by prepare.yml.
      collections_path: >-
        ${MOLECULE_PROJECT_DIRECTORY}/ansible/collections:${MOLECULE_PROJECT_DIRECTORY}/.cache/collections
provisioner:
  inventory:
    hosts:
      containers:
        hosts:
          ct101:
            ansible_connection: community.proxmox.proxmox_pct_remote
            ansible_host: "{{ testbed.machines.debian13.address }}"
            ansible_user: root
            ansible_private_key_file: "{{ testbed.key_file }}"
            ansible_host_key_checking: false # this connection knows the keys of ~/.ssh alone
            proxmox_vmid: 101
    group_vars:
      all:
        testbed_control_plane: false
    host_vars:
      debian12:
        patch_holds:
          - name: nanny-demo-web
            reason: not before Friday
