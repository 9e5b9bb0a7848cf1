---
argument_specs:
  main:
    short_description: Patch hosts and containers that have no agent
    version_added: 0.1.0
    author:
      - The authors of nanny-ops
    description:
      - Installs pending package updates with the module M(nanny.ops.patch), over SSH, or in containers over
        C(community.proxmox.proxmox_pct_remote). The role needs no control plane, and the targets need no Python.
      - The role takes no snapshot or backup, so a failed patch cannot be rolled back.
      - Sets the fact C(patch_order) to the result, also after a failure. C(patch_order | nanny.ops.package_changes)
        lists the changed packages.
    options:
      patch_mode:
        description: Whether to apply updates, or only report what would change. Check mode only reports.
        type: str
        choices: [apply, dry-run]
        default: apply
      patch_security_only:
        description: Install only updates that the distribution marks as security updates.
        type: bool
        default: false
      patch_only:
        description: Upgrade only these packages.
        type: list
        elements: str
        default: []
      patch_exclude:
        description: Packages to skip.
        type: list
        elements: str
        default: []
      patch_holds:
        description: Packages to skip, each with a reason for the report.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: The package.
            type: str
            required: true
          reason:
            description: Why the package is held.
            type: str
            default: ""
      patch_dist_upgrade:
        description: Also install upgrades that remove other packages.
        type: bool
        default: false
      patch_autoremove:
        description: Also remove packages that are no longer needed.
        type: bool
        default: false
      patch_conffiles:
        description:
          - What to do with a configuration file that was modified locally.
          - V(keep) installs the update and keeps the modified file.
          - V(hold-back) skips each update that would prompt about such a file.
        type: str
        choices: [keep, hold-back]
        default: keep
      patch_repair:
        description: Repair an interrupted transaction of the package manager.
        type: bool
        default: false
      patch_lock_timeout_seconds:
        description: Seconds to wait for another package manager.
        type: int
        default: 300
      patch_timeout_seconds:
        description: Time limit of the script in seconds. After this time, the script and its child processes are
          killed.
        type: int
        default: 3600
      patch_script:
        description: A custom script on the controller, instead of the bundled one for the target.
        type: path
      patch_script_args:
        description: Additional arguments of the script.
        type: str
        default: ""
      patch_accept:
        description: Results besides V(ok) and V(nothing_to_do) that count as success, such as V(partial).
        type: list
        elements: str
        default: []
      patch_output:
        description: Whether to return the script's output.
        type: bool
        default: false
      patch_reboot:
        description: Whether to reboot a target if the script reports that it needs a reboot.
        type: str
        choices: [never, if-required]
        default: never
      patch_reboot_timeout_seconds:
        description: Seconds within which a target must reboot and respond.
        type: int
        default: 600
      patch_report_directory:
        description:
          - Directory on the controller for one JSON file per host with its result, named after the host. Nothing is
            written if unset, or in check mode.
        type: path
        default: ""
