---
argument_specs:
  Give agents new credentials:
    short_description: Rotate the tokens of agents, a few nodes at a time; the old ones are revoked when the new ones
      are in use
    options:
      rotate_hosts:
        type: str
        description: Hosts and groups. Defaults to those with an agent.
      rotate_batches:
        type: list
        elements: raw
        description: Sizes of successive batches, as numbers or percentages such as "10%".
        default: [1, "10%", "25%"]
      rotate_seconds:
        type: int
        description: Lifetime of a new static token in seconds.
        default: 7776000
      rotate_healthy_seconds:
        type: int
        description: Seconds to wait for an agent to report with its new credential.
        default: 60
      rotate_pve_token:
        type: str
        description: New read-only Proxmox VE token, in the form user@realm!name=secret.
        no_log: true
      rotate_pve_job_token:
        type: str
        description: New Proxmox VE token for jobs.
        no_log: true
nanny_ops:
  changes: true
  timeout_seconds: 7200
  token: [read, enrol]
