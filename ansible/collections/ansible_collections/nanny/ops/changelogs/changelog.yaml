ancestor: null
releases:
  0.1.0:
    changes:
      release_summary: The first release.
    fragments:
    - first.yml
    modules:
    - description: End the trust in an agent, or the rest of its node
      name: agent
      namespace: ''
    - description: Tell which agents there are and how they are
      name: agent_info
      namespace: ''
    - description: Make or end tokens with which machines enrol
      name: enrollment_token
      namespace: ''
    - description: Tell which tokens with which machines enrol there are
      name: enrollment_token_info
      namespace: ''
    - description: Do once what an event asks for
      name: once
      namespace: ''
    - description: Patch or reboot a host or a guest
      name: operation
      namespace: ''
    - description: Tell of patches and reboots
      name: operation_info
      namespace: ''
    - description: Hold packages back, or end that
      name: package_exception
      namespace: ''
    - description: Tell which packages are held back
      name: package_exception_info
      namespace: ''
    - description: Patch a target that has no agent
      name: patch
      namespace: ''
    - description: Give an agent access to Proxmox VE, and no more than it needs
      name: proxmox_access
      namespace: ''
    - description: Add patch scripts and sign them
      name: script
      namespace: ''
    - description: Tell which patch scripts there are
      name: script_info
      namespace: ''
    - description: Make or end tokens of automation and of agents
      name: token
      namespace: ''
    - description: Tell which tokens of automation and of agents there are
      name: token_info
      namespace: ''
    - description: Make, change or remove people's accounts
      name: user
      namespace: ''
    - description: Tell which people's accounts there are
      name: user_info
      namespace: ''
    objects:
      role:
      - description: Install, configure, enrol, upgrade or remove the agent of nanny\-ops
        name: agent
        namespace: null
      - description: Install, configure, upgrade or remove the control plane of nanny\-ops
        name: control_plane
        namespace: null
      - description: Patch hosts and containers that have no agent
        name: patch
        namespace: null
      - description: Give agents access to Proxmox VE, and no more than they need
        name: proxmox_access
        namespace: null
    plugins:
      callback:
      - description: Reports results and drift of any play to the control plane
        name: report
        namespace: null
      filter:
      - description: Packages that orders changed
        name: package_changes
        namespace: null
      inventory:
      - description: Hosts with an agent, and their guests
        name: fleet
        namespace: null
      lookup:
      - description: What became of patches
        name: report
        namespace: null
    release_date: '2026-11-22'
  0.2.0:
    changes:
      minor_changes:
      - agent - ``state=moved`` gives an agent to another team.
      - operation - new option ``force`` ends a container that does not shut down.
      - proxmox_access - ``secret`` is an empty string if no token was made.
      - script - files with a byte-order mark or Windows line endings are converted.
      release_summary: Teams, and files as Windows saves them.
    modules:
    - description: Find the cause of a problem of a host or a guest
      name: investigation
      namespace: ''
    - description: List investigations with their diagnoses
      name: investigation_info
      namespace: ''
    - description: Plan, start and control rollouts
      name: rollout
      namespace: ''
    - description: List rollouts
      name: rollout_info
      namespace: ''
    - description: Manage patch schedules
      name: schedule
      namespace: ''
    - description: List patch schedules
      name: schedule_info
      namespace: ''
    - description: Make, rename, fill or remove teams
      name: team
      namespace: ''
    - description: Tell which teams there are, and who is in them
      name: team_info
      namespace: ''
    - description: Manage patch windows
      name: window
      namespace: ''
    - description: List patch windows
      name: window_info
      namespace: ''
    release_date: '2026-12-24'
