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
  0.10.0:
    changes:
      breaking_changes:
      - Facts, including those of ``set_fact`` with ``cacheable``, must not have the
        names of the collection's variables, unless ``inject_facts_as_vars`` is off.
      - Scripts, token files, keys and certificates must be in UTF-8, with or without
        a byte-order mark. Convert files in UTF-16.
      - The collection requires a control plane of its own version or newer. Upgrade
        the control plane first.
      - The playbook ``patch`` fails if all its guests are stopped.
      - The playbook ``patch`` patches only guests, always in a rollout with all safeguards;
        ``careful=true`` also reboots them if required. Use ``nanny-ops node patch``
        for nodes, and the role ``patch`` for other hosts.
      - 'agent role - an ``agent_policy`` without ``own_scripts`` allows only the
        scripts that came with the agent, also on a machine that has allowed others.
        For hooks and custom scripts in guests, add ``own_scripts: [guests]``.'
      - fleet inventory - the group of a pool also contains the guests of its nested
        pools, so ``nanny_pool_prod`` contains those of ``prod/shop``. To leave them
        out, use a pattern such as ``nanny_pool_prod:!nanny_pool_prod_shop``.
      - order - a patch also fails if its target is degraded or needs repair, or if
        its health is unknown.
      - order, rollout, schedule - a guest gets a snapshot or backup, service restarts,
        the health check and automatic recovery by default, and a rollout has a canary.
        Switch off a single safeguard with its option, such as ``protect=none``. ``careful=false``
        switches nothing off.
      - rollout - a rollout with a ``name`` starts again after it has ended, if updates
        are pending or its report needs attention. The name is optional.
      - rollout - the module waits by default, for up to eight hours, and fails if
        the report needs attention. It does not wait for a window or an approval unless
        ``wait=true``. Set ``wait=false`` to return at once.
      - schedule - an omitted option keeps its value in an existing schedule. To reset
        an option, set its default value.
      - window - without ``time_zone``, a new window has the time zone of the nodes
        instead of UTC, and an existing window keeps its own. Set ``time_zone`` to
        ``UTC`` for the former default.
      bugfixes:
      - guest lookup, playbook ``patch`` - refuse a host if another guest of the cluster
        has its name and is not in the inventory, because ``community.proxmox`` merges
        such guests into one host.
      - patch role - a patch no longer upgrades Ceph daemons to another major release;
        it skips that source and warns.
      - patch role - the check of a node's next boot reads the network configuration
        with ifupdown2, and reports pending SDN changes.
      - patch role - the check of the next boot reads the EFI variables of systemd-boot,
        and reports an ESP whose default is left over from a removed kernel pin. The
        advice for removing a pin includes ``proxmox-boot-tool refresh``.
      minor_changes:
      - The playbook ``patch`` has the new variables ``patch_probes``, ``patch_restart_services``,
        ``patch_save_packages`` and ``patch_recheck_minutes``.
      - agent role - purging also removes the hook of dpkg that protects a kernel
        pin.
      - agent, agent_info - with both ``agent_id`` and ``hostname``, the module checks
        that they name the same agent.
      - downgrade, order, release_upgrade, rollout - new option ``emergency`` overrides
        the window of a guest.
      - hold - the hold of an admin is also pinned in the own apt of each guest, so
        unattended-upgrades and the role ``patch`` obey it.
      - investigation - an approved patch of a guest always restarts the services
        that use replaced files. The option ``careful`` has no effect.
      - patch playbook - no task runs for each host before the first dry run or the
        rollout, so a run of hundreds of guests starts within seconds. One task lists
        the skipped hosts.
      - pause - new module that stops all changes, or allows them again.
      - site playbook - new list ``site_windows``.
      - window - new options ``guests`` and ``tags`` name the guests that are interrupted
        only in their windows.
      release_summary: The collection of nanny-ops 0.10.0.
      removed_features:
      - The module names ``operation``, ``operation_info``, ``package_exception``
        and ``package_exception_info`` are removed. Use ``order``, ``order_info``,
        ``hold`` and ``hold_info``.
      - The playbook ``patch`` no longer reads ``patch_careful``, ``patch_batches``
        and ``patch_max_fail_percentage``.
      - order, order_info - the option name ``operation_id`` is removed. Use ``order_id``.
      - order, order_info, hold_info - the return values ``operation``, ``operations``
        and ``exceptions`` are removed. Use ``order``, ``orders`` and ``holds``.
      - order, rollout, schedule - the option ``auto_downgrade`` is removed, since
        a downgrade is always the first remedy.
      - patch - the return value ``operation`` and the fact ``patch_operation`` are
        removed. Use ``order`` and ``patch_order``.
      - proxmox_access - ``backup_age`` and ``guest_agents`` are removed from ``may``
        and ``proxmox_access_look``. Delete them; the agent's helper reads this data.
      - rollout, schedule - the option ``halt_on`` is removed. A degraded guest always
        counts as failed.
      - rollout, schedule - the option ``max_rollbacks`` is removed, since no run
        rolls a guest back twice. Delete it from your tasks.
      security_fixes:
      - A fact from a managed host could replace a variable such as ``nanny_control_plane``,
        and so receive the API token. The playbooks, roles, modules and lookups now
        fail for a host with such a fact. Replace your tokens.
      - The playbook ``site`` writes its token below ``~/.config/nanny-ops`` instead
        of beside the inventory. It revokes the token of ``nanny-ops-token.json``,
        and removes that file.
      - Without an agent ID in the inventory, a node could name another node's agent,
        and have it revoked or obtain its token. The reported ID must now belong to
        the only agent with the host's name or address. Set ``nanny_agent_id`` for
        a host that has another name in the inventory.
    fragments:
    - ceph-and-network.yml
    - facts-and-token-file.yml
    - former-names.yml
    - guest-windows.yml
    - investigation-careful.yml
    - kernel-pin.yml
    - max-rollbacks.yml
    - nested-pools.yml
    - own-scripts.yml
    - patch-start.yml
    - pinned-holds.yml
    - safe-defaults.yml
    - utf-8.yml
    - window-time-zone.yml
    modules:
    - description: Read the variables of the playbook patch for many hosts
      name: patch_options
      namespace: ''
    - description: Stop all changes, or allow them again
      name: pause
      namespace: ''
    plugins:
      lookup:
      - description: Fail if facts have replaced a variable of the collection
        name: check_facts
        namespace: null
      - description: Variables of other hosts, unless facts have replaced them
        name: host_variables
        namespace: null
    release_date: '2027-01-09'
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
      - hold, hold_info, order, order_info - the new names of ``package_exception``,
        ``operation`` and their ``_info`` modules, which still work.
      - image_info - new module that lists the container images of guests.
      - operation, rollout - warn if a target was patched without the protection that
        was asked for.
      - package_exception, patch - packages can be named by patterns.
      - patch, rollout, schedule - new options ``update_images`` and ``accept_outside_data``.
      - patch, rollout, schedule - new options restart stale services, and keep later
        rings to the canary's versions.
      - schedule - new option ``allow_quorum_loss``, and warnings about what will
        not work.
      - schedule - new options ``time`` and ``careful`` add a patch night with the
        careful defaults in one task.
      - window - ``cron`` takes the schedules of Proxmox VE, and doubtful rules get
        a warning.
      release_summary: Careful patch nights, CVEs, and warnings about what will not
        work.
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
      bugfixes:
      - order - the example of a reboot lacked ``vmid``, so in a play over guests
        it rebooted their node.
      - patch role - a full upgrade with apt also installs the new packages that apt's
        own upgrade adds.
      - patch role - if a hook of apt refuses some packages, as apt-listbugs does,
        the others are installed.
      - proxmox_access - new tokens get a lifetime that the token policy of Proxmox
        VE 9.3 allows.
      - rollout, schedule - ``if_untested`` also applies to a guest that is offered
        other versions than the canary, and no tested version is installed against
        a pin of apt.
      minor_changes:
      - Modules, plugins and the role ``agent`` read ``NANNY_URL``, ``NANNY_TOKEN``
        and ``NANNY_CA_FILE``, as the command line does. The variables that begin
        with ``NANNY_OPS_`` still work, and take precedence.
      - control_plane role - an upgrade goes on without a backup if the database is
        empty.
      - control_plane role - with ``control_plane_token_is_change`` set to false,
        a temporary token is no change.
      - downgrade - new module that takes a recent update back and keeps the data,
        or searches for the harmful one.
      - fleet inventory - hosts have ``nanny.condition`` and ``nanny.story``, and
        a group for each condition.
      - guest_exclusion - new module that excludes a guest from all patches, or includes
        it again.
      - guest_info - new module that lists guests with their condition and story.
      - hold - new options ``guest`` and ``cluster`` name a guest by its name or VMID.
      - notification - new module that adds, changes and removes mail addresses, webhooks
        and heartbeats.
      - order, rollout - warn of each target that needs repair, also after an earlier
        patch.
      - order, rollout, schedule - new option ``portainer_stacks``, without which
        Portainer's stacks are only listed.
      - order, rollout, schedule - new option ``replace_packages``.
      - order, rollout, schedule - new options ``save_packages`` and ``auto_downgrade``.
      - patch - a version that a downgrade has taken back is left out, and reported
        as pinned.
      - rollout - new option ``careful`` gives a rollout all that a careful schedule
        does. The task waits, returns the report, and fails exactly if that report
        needs attention.
      - rollout, schedule - new option ``widen`` of a ring; new careful schedules
        have it unless the ring has a ``concurrency``.
      - schedule - new option ``maintenance.remove_snapshots``, which a new careful
        schedule for nodes has by default.
      - schedule_info - each schedule has ``unprotected``, and one that installs without
        protection causes a warning.
      release_summary: The collection of nanny-ops 0.7.0.
    fragments:
    - apt-hook.yml
    - apt-own-upgrade.yml
    - careful.yml
    - condition.yml
    - downgrade.yml
    - portainer-stacks.yml
    - remove-snapshots.yml
    - replace-packages.yml
    - saved-packages.yml
    - setup.yml
    - tested-versions.yml
    - token-policy.yml
    - variables-of-the-command-line.yml
    - widen.yml
    modules:
    - description: Take a recent update back, and keep the data
      name: downgrade
      namespace: ''
    - description: Exclude a guest from all patches, or include it again
      name: guest_exclusion
      namespace: ''
    - description: List guests, and whether their patches have left them working
      name: guest_info
      namespace: ''
    - description: Send reports and alarms by mail, to a URL or to a monitor
      name: notification
      namespace: ''
    release_date: '2027-01-02'
  0.8.0:
    changes:
      bugfixes:
      - downgrade - ``NAME=VERSION`` with the version to go back to is refused; it
        had succeeded without a change.
      - patch - a node of Proxmox VE is not rebooted if that would take data of Ceph
        offline, or have HA fence other nodes.
      minor_changes:
      - agent role - a removal names the pins that stay in the guests.
      - downgrade - also takes an image of a Compose project back.
      - investigation, order, release_upgrade - new options ``guest`` and ``cluster``;
        ``vmid`` alone names a guest too.
      - night playbook - new; it patches all guests carefully, and fails exactly if
        something needs attention.
      - patch playbook - is now in the collection, and warns before a patch without
        a snapshot.
      - site playbook - is now in the collection, and finds its packages beside the
        inventory or in ``dist``.
      release_summary: The collection of nanny-ops 0.8.0.
    fragments:
    - downgrade-old-version.yml
    - site-and-night.yml
    release_date: '2027-01-03'
  0.9.0:
    changes:
      bugfixes:
      - A missing or empty CA file is named in the error, which used to say that the
        control plane did not answer.
      - The playbook ``site`` no longer warns that a template for task arguments is
        unsafe.
      - agent role - ``agent_state=purged`` revokes the agent first, so a failed run
        can be repeated.
      - agent role - a removal that was interrupted in dpkg or in the installer is
        completed by the next run.
      - events - read a CA file in DER, or in UTF-16 with text before the certificate,
        as the modules do.
      - patch playbook - with ``careful=true``, it now patches the guests of any inventory,
        such as that of ``community.proxmox``. It used to skip them and succeed. It
        fails if no host is a guest, or if a guest cannot be identified.
      - patch role - a failed read of the apt pin file or of the installed packages
        no longer removes the pins.
      - playbooks and roles - tasks on the controller no longer inherit ``ansible_become``,
        or the connection, interpreter, shell and temporary directory that an inventory
        sets for all hosts or for ``localhost``.
      - proxmox_access - ``state=absent`` no longer removes a role that another user
        holds.
      - proxmox_access - revoke the grants of a token before deleting the token, because
        Proxmox VE otherwise warns about them in each command.
      - proxmox_access role - agents were reported to lack access to Proxmox VE after
        the documented setup.
      - proxmox_access role - without ``proxmox_access_jobs``, the role no longer
        deletes the secret of a token for jobs that ``nanny-agent join`` has created.
      - site playbook - the agents are revoked and removed before the control plane
        is.
      minor_changes:
      - All modules with ``probes`` accept the kind ``check``, which runs a script
        in the target's ``checks.d``.
      - The documentation, task names and messages use standard terms. Each module
        that patches states which safeguards it applies by default.
      - The playbook ``site`` writes ``nanny-ops-token.json`` beside the inventory,
        and prints the console's address and the next command. The other playbooks
        and the inventory ``fleet`` read that file unless a token is set. Modules
        have the option ``token_file``, and the lookup ``token_file`` finds the file.
      - The role ``control_plane`` signs root's command line in. On a new control
        plane it enables ``advisory_feeds``, ``image_checks`` and ``application_checks``,
        as ``./run install`` does; an existing one keeps its settings.
      - agent role - a removal waits for running jobs (``agent_job_seconds``), and
        lists more of what remains.
      - downgrade - ``search`` is a bisection, and can be combined with ``allow_vendor``.
      - downgrade - for a node, the name ``kernel`` pins the previous kernel.
      - downgrade, order, release_upgrade - new return value ``record`` with the result
        as labelled fields, such as Status, Failure and Data loss. ``msg`` shows the
        same fields in the same order as e-mails, the command line and the console.
        With a control plane before 0.9.0, ``record`` is null and ``msg`` gives the
        reason as before.
      - guest lookup - new; it finds the guest that a host of any inventory is, by
        VMID or name.
      - guest_info, order_info, rollout, rollout_info - failure details, patches,
        report items and rollout targets contain a ``record``.
      - night playbook - ``night_guests`` also takes VMIDs, and the inventory of ``nanny.ops.site``
        needs no selection.
      - night playbook, patch playbook, rollout - show the summary of the report,
        with the labelled fields of each guest.
      - proxmox_access - add the options ``purpose`` and ``held``, and the states
        ``retired`` and ``unmanaged``.
      - proxmox_access - the texts in ``changes`` use the verbs create, add, remove
        and revoke.
      - proxmox_access role - ``proxmox_access_state=absent`` also removes the tokens
        of a join, and with the last token the empty pool ``nanny-rehearsal``.
      - proxmox_access role - creates the users and roles of ``nanny-agent join``,
        ``nanny-ops-read@pve`` and ``nanny-ops-job@pve``, and keeps the tokens of
        a join. Both users have ``PVEAuditor`` on ``/``. The tokens of ``nanny-look@pve``
        and ``nanny-job@pve`` are removed after the agent has been restarted with
        the new tokens. Users that the inventory names, and permissions that differ
        from those of a join, stay as they are.
      - schedule - new option ``maintenance.kernel_trial``.
      - uninstall playbook - new. It revokes the agents, removes them with their Proxmox
        VE tokens, users and roles, and lists what remains.
      release_summary: The collection of nanny-ops 0.9.0.
    fragments:
    - ca-file.yml
    - downgrade-kernel.yml
    - downgrade-search-tests.yml
    - failed-reads.yml
    - kernel-trial.yml
    - other-inventories.yml
    - record.yml
    - shared-access.yml
    - token-file.yml
    - token-grants.yml
    - uninstall.yml
    plugins:
      lookup:
      - description: The guests that hosts of any inventory are
        name: guest
        namespace: null
      - description: The path of the token file that nanny.ops.site has written
        name: token_file
        namespace: null
    release_date: '2027-01-05'
