ancestor: null
releases:
  0.1.0:
    changes:
      release_summary: The first release.
    fragments:
    - first.yml
    modules:
    - description: Revoke an agent, resume its node, or move it to another team
      name: agent
      namespace: ''
    - description: List agents and their status
      name: agent_info
      namespace: ''
    - description: Create or revoke enrolment tokens
      name: enrollment_token
      namespace: ''
    - description: List enrolment tokens
      name: enrollment_token_info
      namespace: ''
    - description: Handle an event only once
      name: once
      namespace: ''
    - description: Patch or reboot a host or a guest
      name: operation
      namespace: ''
    - description: List patches and reboots
      name: operation_info
      namespace: ''
    - description: Hold packages back, or release them
      name: package_exception
      namespace: ''
    - description: List held packages
      name: package_exception_info
      namespace: ''
    - description: Patch a target that has no agent
      name: patch
      namespace: ''
    - description: Give an agent least-privilege access to Proxmox VE
      name: proxmox_access
      namespace: ''
    - description: Add patch scripts and sign them
      name: script
      namespace: ''
    - description: List patch scripts
      name: script_info
      namespace: ''
    - description: Create or revoke API tokens and agent tokens
      name: token
      namespace: ''
    - description: List API tokens and agent tokens
      name: token_info
      namespace: ''
    - description: Manage user accounts
      name: user
      namespace: ''
    - description: List user accounts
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
    - description: Manage teams and their members
      name: team
      namespace: ''
    - description: List teams and their members
      name: team_info
      namespace: ''
    - description: Manage patch windows
      name: window
      namespace: ''
    - description: List patch windows
      name: window_info
      namespace: ''
    release_date: '2026-12-24'
  0.3.0:
    changes:
      minor_changes:
      - cve_info - new module that lists the CVEs of hosts and guests.
      - image_info - new module that lists the container images of guests.
      - patch, rollout, schedule - new options ``update_images`` and ``accept_outside_data``.
      - hold, hold_info, order, order_info - the new names of ``package_exception``,
        ``operation`` and their ``_info`` modules, which still work.
      - operation, rollout - warn if a target was patched without the protection that
        was asked for.
      - package_exception, patch - packages can be named by patterns.
      - schedule - new option ``allow_quorum_loss``, and warnings about what will not
        work.
      - schedule - new options ``time`` and ``careful`` add a patch night with the
        careful defaults in one task.
      - patch, rollout, schedule - new options restart stale services, and keep later
        rings to the canary's versions.
      - window - ``cron`` takes the schedules of Proxmox VE, and doubtful rules get
        a warning.
      release_summary: Careful patch nights, CVEs, and warnings about what will not work.
    release_date: '2026-12-27'
  0.4.0:
    changes:
      bugfixes:
      - proxmox_access role - ``backup_age``, and ``guest_agents`` on Proxmox VE 8,
        grant their privileges again, which older agents need. For a current agent,
        leave the first out and write ``guest_agents_audit`` for the second.
      minor_changes:
      - investigation - new option ``careful`` for an approved patch.
      - patch, rollout, schedule - new option ``keep_backups``.
      release_summary: Options of earlier releases mean what they meant.
    release_date: '2026-12-29'
  0.5.0:
    changes:
      bugfixes:
      - fleet inventory - a relative ``ca_file`` is looked for beside the inventory
        file, and then in the current directory.
      - investigation - an approved patch gets a snapshot, the health check and a
        rollback without ``careful``, which adds only the restart of services.
      - modules and plugins - a missing ``ca_file`` is named, where the error said
        that the control plane does not answer.
      - order - a failed patch ends with its reason, where it said ``None``.
      - patch role - a dry run no longer runs an init script that ``--restart-also``
        names.
      minor_changes:
      - control_plane role - new setting ``application_checks``.
      - fleet inventory - the new variable ``nanny_control_plane`` has its ``url``,
        ``ca_file`` and ``validate_certs``, for tasks that call the control plane.
      - modules and plugins - requests have the user agent ``nanny.ops/2``.
      - order, rollout, schedule - new options ``run_updaters``, ``include_held``
        and ``ignore_exclusion``. ``accept_outside_data`` also takes applications.
      - patch - a target whose next boot lacks a module, its initramfs or its boot
        entry is not rebooted, and ends as ``not_rebooted``.
      - patch - the report has the new fields of an agent's report, with empty values.
      - patch role - the patch scripts are those of nanny-ops 0.5.0. With apt and
        pacman, a good patch removes the packages that it has downloaded.
      release_summary: Updaters of applications, a check of the next boot, and the
        reason of a failed patch.
    release_date: '2026-12-30'
  0.6.0:
    changes:
      minor_changes:
      - order, rollout, schedule - new option ``undo_losses``.
      - rollout, schedule - new option ``max_rollbacks``.
      release_summary: The collection of nanny-ops 0.6.0.
    release_date: '2026-12-31'
  0.7.0:
    changes:
      release_summary: The collection of nanny-ops 0.7.0.
    release_date: '2027-01-01'
