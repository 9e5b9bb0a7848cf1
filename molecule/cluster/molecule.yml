---
# A cluster of three nodes, set up and patched by one playbook, also while one of them has lost its power.
platforms:
  - name: plane
    image: trixie
    groups: [control_plane]
  - name: pve1
    image: trixie
    lab: true
    groups: [nodes, proxmox]
  - name: pve2
    image: trixie
    lab: true
    groups: [nodes, proxmox]
  - name: pve3
    image: trixie
    lab: true
    groups: [nodes, proxmox]
provisioner:
  inventory:
    group_vars:
      all:
        # The control plane is one of the machines; those with lab: true simulate this release of Proxmox VE.
        testbed_control_plane: false
        testbed_proxmox: "9.2"
        # Not beside the inventory, which is a directory here: Ansible would read both files as inventories.
        site_ca_file: "{{ molecule_ephemeral_directory }}/ca.pem"
        site_token_file: "{{ molecule_ephemeral_directory }}/nanny-ops-token.json"
        # The environment of a user who has the installed collection, and no clone.
        outside:
          ANSIBLE_COLLECTIONS_PATH: "{{ molecule_ephemeral_directory }}/installed"
          ANSIBLE_CONFIG: "{{ molecule_ephemeral_directory }}/empty.cfg"
        control_plane_admin_email: admin@example.com
        control_plane_settings: {advisory_feeds: "off"}
        agent_policy: {own_scripts: []}
        agent_settings: {metrics_interval: 10, proxmox_interval: 30}
        site_holds: [{package: not-installed, reason: a test, scope: guest, guest: "101"}]
        site_notifications: [{name: me, enabled: false, mail: {to: you@example.com, server: localhost}}]
        # These differ from the permissions of a join, so the tokens belong to nanny-look@pve and nanny-job@pve.
        # tests/machines/test_ansible_manual.py has the usual permissions.
        proxmox_access_look: [updates]
        proxmox_access_jobs: [snapshots, power]
        proxmox_access_token_days: 90
        proxmox_access_api_user: "{{ testbed.proxmox.user }}"
        proxmox_access_api_token_id: "{{ testbed.proxmox.token_id }}"
        proxmox_access_api_token_secret: "{{ lookup('ansible.builtin.file', testbed.proxmox.secret_file) }}"
        # Which container is on which node; 201 is a simulated virtual machine.
        containers: {pve1: 101, pve2: 102, pve3: 103}
