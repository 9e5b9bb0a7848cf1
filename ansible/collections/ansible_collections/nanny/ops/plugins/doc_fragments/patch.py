# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Documentation of the options of a patch order."""

from __future__ import annotations


class ModuleDocFragment:
    """The scope, exclusions, protection and health checks of a patch."""

    DOCUMENTATION = r"""
options:
  script_id:
    description: ID of the script. Defaults to the shipped script for the target's system.
    type: str
  script_args:
    description: Additional arguments of the script. They are split like shell words, but no shell runs them.
    type: str
  exclude:
    description: Packages to leave unchanged, by name or by a pattern with C(*) and C(?).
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
    description: Install only the updates that close these CVEs. Of a selection, only the exposed targets are patched.
    type: list
    elements: str
  dist_upgrade:
    description: Also install upgrades that remove other packages.
    type: bool
  autoremove:
    description: Also remove packages that are no longer needed.
    type: bool
  conffiles:
    description: Whether to keep modified configuration files, or to hold back packages that would prompt about them.
    type: str
    choices: [keep, hold-back]
  repair:
    description: Repair an interrupted transaction.
    type: bool
  lock_timeout_seconds:
    description: Seconds to wait for another package manager.
    type: int
  protect:
    description: The protection required before any change, so that a guest can be restored.
    type: str
    choices: [none, prefer-snapshot, require-snapshot, require-backup]
  backup_max_age_hours:
    description: Maximum age of the newest backup, in hours.
    type: int
  backup_storage:
    description: Storage for a new backup if none is recent enough, or if a preferred snapshot is not possible.
    type: str
  keep_backups:
    description:
      - Never remove a backup that the patch makes; otherwise it expires like a snapshot.
      - If this is left out, a stored schedule keeps its value.
    type: bool
    version_added: 0.4.0
  rollback:
    description: Whether to roll a guest back to its snapshot if it is unhealthy afterwards.
    type: str
    choices: [auto, never]
  snapshot_keep:
    description: Number of snapshots created by orders to keep for each guest.
    type: int
  snapshot_max_age_hours:
    description: Maximum age of these snapshots, in hours.
    type: int
  start_stopped:
    description: Start a stopped guest for the patch, and stop it afterwards.
    type: bool
  rehearse:
    description:
      - Try the change on an isolated clone of the container first. The guest then gets exactly the versions of the
        clone, or is left as it was.
      - The node must allow rehearsals. Other targets than containers are refused.
    type: bool
  restart_services:
    description: Restart the services that still use replaced files, before the post hooks and the probes.
    type: bool
  restart_except:
    description: Services that are not restarted, by name or by a pattern such as V(postgresql*).
    type: list
    elements: str
  update_images:
    description: Also update the images of the Docker Compose projects in a guest.
    type: bool
  include_held:
    description: Suspects of failed patches to install although they are held back.
    type: list
    elements: str
    version_added: 0.5.0
  ignore_exclusion:
    description: Patch a guest that is named by its number although an admin has excluded it.
    type: bool
    version_added: 0.5.0
  undo_losses:
    description: Also roll back for a lost function, such as a page that is gone, if a restart does not bring it back.
    type: bool
    version_added: 0.6.0
  save_packages:
    description: With the probe C(services), save each replaced package for 14 days, for a downgrade. On by default.
    type: bool
    version_added: 0.7.0
  auto_downgrade:
    description: Downgrade the likely suspect of a broken guest that cannot be rolled back. A new careful schedule does.
    type: bool
    version_added: 0.7.0
  replace_packages:
    description: With apt, install or leave a release that replaces packages as a whole. A new careful schedule does.
    type: bool
    version_added: 0.7.0
  portainer_stacks:
    description: With C(update_images), also update the stacks of Portainer. A new careful schedule does so.
    type: bool
    version_added: 0.7.0
  run_updaters:
    description: Also run the updaters of the applications in a guest, such as C(update) of community-scripts.
    type: bool
    version_added: 0.5.0
  accept_outside_data:
    description: Projects and applications that are updated although no snapshot covers their data, without a rollback.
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
        description: Its arguments.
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
    description: Health checks of the target after the patch. Each probe uses only the fields of its kind.
    type: list
    elements: dict
    suboptions:
      kind:
        description: The kind of probe.
        type: str
        choices: [unit, tcp, http, command, load, services, check]
        required: true
      unit:
        description:
          - The systemd unit that must be active.
          - For the kind V(check), the file name of a script in the target's C(/etc/nanny-ops/checks.d) that must exit
            with 0. That kind needs a control plane and an agent of version 0.9.0 or later.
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
        description: Time limit of one check in seconds.
        type: int
"""
