---
argument_specs:
  main:
    short_description: Give agents least-privilege access to Proxmox VE
    version_added: 0.1.0
    author:
      - The authors of nanny-ops
    description:
      - Creates up to two tokens for each node of a cluster, a read-only one for its agent and, if jobs have
        permissions, one for its jobs. Each has privilege separation.
      - The users and roles are those of C(nanny-agent join), and the tokens of a join are kept. A token with other
        permissions than those of a join belongs to C(nanny-look@pve) or C(nanny-job@pve), whose role has exactly the
        required privileges.
      - A node's former tokens are removed after its agent has been restarted with the new tokens.
      - Passes the secrets to the role P(nanny.ops.agent#role), which must follow in the same run. On the controller
        they stay in memory.
      - If a node lacks the secret of its token, the token is replaced.
      - The controller calls the API, so its Python needs C(proxmoxer) and C(requests).
      - Tested with the APIs of Proxmox VE 8.4 and 9.2.
    options:
      proxmox_access_state:
        description:
          - V(absent) removes the tokens of these nodes and their secrets on the nodes; with the last tokens also the
            users, the roles and the empty pool C(nanny-rehearsal).
        type: str
        choices: [present, absent]
        default: present
      proxmox_access_look:
        description:
          - What the agent may read in addition to C(Sys.Audit), C(VM.Audit), C(Datastore.Audit) and C(Pool.Audit).
          - If empty, or only V(guest_agents_audit), the token has C(PVEAuditor), as after a join.
          - V(updates) reads pending updates of nodes, with C(Sys.Modify) on C(/nodes), which also allows changes.
          - V(guest_agents_audit) queries guest agents in virtual machines, with C(VM.GuestAgent.Audit). On Proxmox VE 8
            it grants nothing, and the agent's helper queries them.
        type: list
        elements: str
        choices: [guest_agents_audit, updates]
        default: []
      proxmox_access_jobs:
        description:
          - The permissions of the job token, which the agent uses to change guests. If empty, no job token is made.
          - If not set, no job token is created either, but a token of C(nanny-agent join) is kept.
          - V(snapshots), V(backups), V(power) and V(machines) together are the permissions of a join.
          - V(snapshots) creates, removes and rolls back to snapshots, with C(VM.Snapshot).
          - V(backups) creates backups, with C(VM.Backup) and C(Datastore.AllocateSpace).
          - V(power) starts, stops and reboots guests, also after a rollback, with C(VM.PowerMgmt).
          - V(machines) patches virtual machines, with C(VM.GuestAgent.Unrestricted), or on Proxmox VE 8 with
            C(VM.Monitor).
          - V(rehearsals) clones containers, with C(VM.Clone) and C(SDN.Use), and changes and destroys the guests of the
            pool C(nanny-rehearsal) only, which it creates. The node's policy needs C(rehearsals) too.
        type: list
        elements: str
        choices: [backups, machines, power, rehearsals, snapshots]
      proxmox_access_guests:
        description: Limit jobs to these paths, such as V(/vms/101) or V(/pool/web), instead of all guests.
        type: list
        elements: str
        default: [/vms]
      proxmox_access_storages:
        description: Limit jobs to these storage paths, such as V(/storage/backups), instead of all storages.
        type: list
        elements: str
        default: [/storage]
      proxmox_access_look_user:
        description: The read-only user of agents. It should be used for nothing else.
        type: str
        default: nanny-ops-read@pve
      proxmox_access_job_user:
        description: The user of jobs. It should be used for nothing else.
        type: str
        default: nanny-ops-job@pve
      proxmox_access_token:
        description: The name of a node's tokens.
        type: str
        default: C(node-) and the name in the inventory
      proxmox_access_token_days:
        description: Lifetime of a new token in days; 0 means no expiry.
        type: int
        default: 0
      proxmox_access_renew_days:
        description: If O(proxmox_access_token_days) is set, a token with fewer days left is replaced.
        type: int
        default: 30
      proxmox_access_rotate:
        description: Replace the tokens now. The old secrets are invalid immediately.
        type: bool
        default: false
      proxmox_access_api_url:
        description: URL of the API as seen from the controller. Defaults to each node's own API.
        type: str
      proxmox_access_api_user:
        description: The administrator who manages users. Defaults to E(PROXMOX_USER), or else C(root@pam).
        type: str
      proxmox_access_api_password:
        description: The administrator's password. Defaults to E(PROXMOX_PASSWORD).
        type: str
      proxmox_access_api_token_id:
        description: Name of a token of that user, instead of a password. Defaults to E(PROXMOX_TOKEN_ID).
        type: str
      proxmox_access_api_token_secret:
        description: The secret of that token. Defaults to E(PROXMOX_TOKEN_SECRET).
        type: str
      proxmox_access_ca_certificate:
        description:
          - CA certificates or node certificates in PEM.
          - By default read from C(/etc/pve/pve-root-ca.pem) and C(/etc/pve/nodes) on the node.
        type: str
        default: ""
      proxmox_access_validate_certs:
        description: Whether to verify the API's certificate.
        type: bool
        default: true
