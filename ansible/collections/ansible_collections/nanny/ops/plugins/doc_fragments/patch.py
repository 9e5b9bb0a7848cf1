# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Documentation of the options of a patch."""

from __future__ import annotations


class ModuleDocFragment:
    """The scope, exclusions, protection and health checks of a patch."""

    DOCUMENTATION = r"""
options:
  script_id:
    description: ID of the patch script. Defaults to the bundled script for the target's operating system.
    type: str
  script_args:
    description: Additional arguments of the script. They are split like shell words, but no shell runs them.
    type: str
  exclude:
    description: Packages to skip, by name or by a pattern with C(*) and C(?).
    type: list
    elements: str
  only:
    description: Upgrade only these packages.
    type: list
    elements: str
  security_only:
    description: Install only updates that the distribution marks as security updates.
    type: bool
  cves:
    description: Install only the updates that fix these CVEs. Selected targets that are not affected are skipped.
    type: list
    elements: str
  dist_upgrade:
    description: Also install upgrades that remove other packages.
    type: bool
  autoremove:
    description: Also remove packages that are no longer needed.
    type: bool
  conffiles:
    description:
      - What to do with a configuration file that was modified locally.
      - V(keep) installs the update and keeps the modified file.
      - V(hold-back) skips each update that would prompt about such a file.
    type: str
    choices: [keep, hold-back]
  repair:
    description: Repair an interrupted transaction of the package manager.
    type: bool
  lock_timeout_seconds:
    description: Seconds to wait for another package manager.
    type: int
  protect:
    description:
      - The snapshot or backup that a guest gets before the patch. Without a snapshot, there is no automatic rollback.
      - V(none) takes no snapshot and no backup.
      - V(prefer-snapshot), the default, takes a snapshot if possible, or else creates a backup on O(backup_storage). If
        neither is possible, the guest gets only its distribution's own updates, with a warning.
      - V(require-snapshot) does not patch the guest if no snapshot can be taken.
      - V(require-backup) does not patch the guest without a recent backup.
    type: str
    choices: [none, prefer-snapshot, require-snapshot, require-backup]
  backup_max_age_hours:
    description: Maximum age in hours of an existing backup that counts as recent.
    type: int
  backup_storage:
    description: Storage for a new backup, which is created if no backup is recent enough, or if V(prefer-snapshot)
      cannot take a snapshot. By default, the control plane chooses one for each guest.
    type: str
  keep_backups:
    description:
      - Keep the backup that the patch creates permanently. By default, the backup expires like a snapshot.
    type: bool
    version_added: 0.4.0
  rollback:
    description:
      - Whether to roll a guest back to its snapshot if the health check fails after the patch. The default is V(auto).
      - A rollback discards all changes in the guest since the snapshot.
    type: str
    choices: [auto, never]
  snapshot_keep:
    description: Number of nanny-ops snapshots to keep for each guest.
    type: int
  snapshot_max_age_hours:
    description: Maximum age of the nanny-ops snapshots of a guest, in hours.
    type: int
  start_stopped:
    description: Start a stopped guest for the patch, and stop it afterwards.
    type: bool
  rehearse:
    description:
      - Test the updates on an isolated clone of the container first. If the test passes, the container gets exactly the
        tested versions. Otherwise, the container is not changed.
      - The node's policy must allow rehearsals. Hosts and virtual machines are refused.
    type: bool
  restart_services:
    description: Restart the services that still use replaced files, before the post hooks and the probes. Enabled by
      default.
    type: bool
  restart_except:
    description: Services that are not restarted, by name or by a pattern such as V(postgresql*).
    type: list
    elements: str
  update_images:
    description: Also update the images of the Docker Compose projects in a guest.
    type: bool
  include_held:
    description: Packages to install although nanny-ops holds them as suspected causes of a failed patch.
    type: list
    elements: str
    version_added: 0.5.0
  ignore_exclusion:
    description: Patch a guest although an admin excluded it. The guest must be selected by its VMID.
    type: bool
    version_added: 0.5.0
  emergency:
    description: A reason to go ahead outside the guest's maintenance window. The audit log records it.
    type: str
    version_added: 0.10.0
  undo_losses:
    description: Also undo the updates if a service still runs but no longer works, for example if a web page is
      missing. The service is restarted first. Enabled by default for a guest.
    type: bool
    version_added: 0.6.0
  save_packages:
    description:
      - Save the previous version of each updated package for 14 days, so that the update can be downgraded.
      - Enabled by default. Requires the probe V(services).
    type: bool
    version_added: 0.7.0
  replace_packages:
    description:
      - With apt, also install a new release of a program that replaces packages, for example renamed ones. The packages
        of such a release are installed together or skipped together.
      - Enabled by default for a guest.
    type: bool
    version_added: 0.7.0
  portainer_stacks:
    description:
      - With O(update_images), also update the stacks of Portainer.
      - Enabled by default for a guest.
    type: bool
    version_added: 0.7.0
  run_updaters:
    description: Also run the updaters of the applications in a guest, such as C(update) of community-scripts.
    type: bool
    version_added: 0.5.0
  accept_outside_data:
    description: Compose projects and applications to update although no snapshot covers their data. They are not rolled
      back after a failure.
    type: list
    elements: str
  bake_seconds:
    description: Seconds to wait after the script before the probes run.
    type: int
  hooks:
    description: Scripts to run before or after the patch.
    type: list
    elements: dict
    suboptions:
      stage:
        description: When the hook runs.
        type: str
        choices: [pre, post]
        required: true
      script_id:
        description: ID of the script.
        type: str
        required: true
      args:
        description: The arguments of the script.
        type: list
        elements: str
      timeout_seconds:
        description: Time limit in seconds.
        type: int
      on_failure:
        description: What happens if the hook fails.
        type: str
        choices: [must-succeed, ignore, always]
"""

    PROBES = r"""
options:
  probes:
    description:
      - Health checks of the target after the patch. Each probe uses only the fields of its kind.
      - The probe V(services) runs by default, also in addition to those that you list. V([]) switches it off.
    type: list
    elements: dict
    suboptions:
      kind:
        description:
          - The kind of probe.
          - V(services) is the automatic health check. It compares the services and ports of the target before and after
            the patch.
        type: str
        choices: [unit, tcp, http, command, load, services, check]
        required: true
      unit:
        description:
          - The systemd unit that must be active.
          - For the kind V(check), the file name of a script in the target's C(/etc/nanny-ops/checks.d) that must exit
            with 0.
        type: str
      host:
        description: Address to connect to. Defaults to the target itself.
        type: str
      port:
        description: The port that must accept connections.
        type: int
      url:
        description: The URL that must respond.
        type: str
      path:
        description: The path on O(probes[].port), if O(probes[].url) is not set.
        type: str
      status:
        description: The expected HTTP status. Defaults to any below 400.
        type: int
      body:
        description: Text that the response must contain.
        type: str
      argv:
        description: The command that must exit with 0, and its arguments.
        type: list
        elements: str
      most:
        description: Maximum one-minute load average per CPU.
        type: float
      timeout_seconds:
        description: Time limit of the probe in seconds.
        type: int
"""
