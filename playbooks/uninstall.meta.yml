---
argument_specs:
  Remove the agent:
    short_description: Remove agents with their settings and identity, and revoke them
    options:
      uninstall_hosts:
        type: str
        required: true
        description: Hosts and groups; "all" means every host in the limit of the run.
      agent_revoke:
        type: bool
        description: Whether to revoke the identity on the control plane.
        default: true
nanny_ops:
  changes: true
  timeout_seconds: 3600
  token: [read, admin]
