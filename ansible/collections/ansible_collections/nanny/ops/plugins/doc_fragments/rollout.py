# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Options that schedules and rollouts share."""

from __future__ import annotations


class ModuleDocFragment:
    """What a rollout does, and to which targets."""

    DOCUMENTATION = r"""
options:
  team:
    description: The name or ID of the team. Required if the token is valid in several teams.
    type: str
  mode:
    description: Install updates, or only list them.
    type: str
    choices: [apply, dry-run]
    default: apply
  timeout_seconds:
    description: The time limit of the script on each target.
    type: int
  select:
    description: The hosts and guests to patch. A target must match every given key.
    type: dict
    suboptions: &selection
      kinds:
        description: Kinds of targets; guests by default.
        type: list
        elements: str
        choices: [host, lxc, qemu]
      agents:
        description: IDs of agents.
        type: list
        elements: str
      vmids:
        description: VMIDs of guests.
        type: list
        elements: int
      guest_ids:
        description: IDs of guests, from the inventory variable C(nanny.guest_id). Unlike a VMID, this ID is unique
          across clusters.
        type: list
        elements: str
        version_added: 0.7.0
      ranges:
        description: Ranges of VMIDs, such as V(100-199).
        type: list
        elements: str
      names:
        description: Names or shell patterns.
        type: list
        elements: str
      tags:
        description: Tags.
        type: list
        elements: str
      pools:
        description: Pools, including their nested pools.
        type: list
        elements: str
      nodes:
        description: Nodes.
        type: list
        elements: str
      clusters:
        description: Clusters.
        type: list
        elements: str
      os:
        description: Distributions or their families.
        type: list
        elements: str
      updates:
        description: Only targets that have pending updates of this kind.
        type: str
        choices: [security, any, unknown]
  exclude_targets:
    description: The hosts and guests to skip.
    type: dict
    suboptions: *selection
  all:
    description: Select all guests. Required if O(select) is empty.
    type: bool
  reboot:
    description: When to reboot a patched target. Defaults to V(never), or to V(if-required) with C(careful).
    type: str
    choices: [never, if-required, always]
  reboot_timeout_seconds:
    description: Time limit of a reboot in seconds.
    type: int
  rings:
    description: The stages of the rollout, in order. Targets that match no ring are patched last. By default, one
      canary is patched first.
    type: list
    elements: dict
    suboptions:
      name:
        description: A label.
        type: str
      canary:
        description:
          - Only for the first ring. Selects the targets that have pending updates and the tag C(canary).
          - If no such target exists, one target with pending updates is chosen, if possible without the tag C(prod) and
            without HA.
        type: bool
        version_added: 0.3.0
      names:
        description: Select the targets with these names or shell patterns.
        type: list
        elements: str
      tags:
        description: Select the targets with these tags.
        type: list
        elements: str
      percent:
        description: Add targets to the ring until this percentage of all targets is reached.
        type: int
      concurrency:
        description: Number of targets that are patched at the same time.
        type: int
      widen:
        description:
          - Increase the concurrency by one after each successful target, up to the limits for node, storage and
            cluster.
          - With C(careful), this is the default of each ring without O(rings[].concurrency).
        type: bool
        version_added: 0.7.0
      bake_seconds:
        description: Seconds to wait before the next ring starts.
        type: int
      max_failures:
        description: Number of targets in the ring that may fail without halting the rollout.
        type: int
      max_failure_percent:
        description: Percentage of the targets in the ring that may fail without halting the rollout.
        type: int
      accept:
        description: Task results besides V(ok) and V(nothing_to_do) that count as success, such as V(partial).
        type: list
        elements: str
  service_tags:
    description: Patterns of tags. Guests that share a matching tag are never down at the same time. Defaults to
      V(service-*).
    type: list
    elements: str
  approvers:
    description: The number of users who must approve the plan, at most 2.
    type: int
  versions:
    description: With V(tested), the default, later rings install the same versions as the first ring.
    type: str
    choices: [newest, tested]
  if_gone:
    description: What to do if a tested version is no longer available in the repository.
    type: str
    choices: [skip, halt, install]
  if_untested:
    description: What to do if a target needs an update that was not tested on a canary.
    type: str
    choices: [skip, halt, install]
  after_failure:
    description: With V(continue), the default, targets that need repair are skipped. If failures halted a rollout, the
      next run of the schedule replaces that rollout.
    type: str
    choices: [wait, continue]
  min_age_hours:
    description: Install a version only this many hours after an update check first found it. Updates that fix exploited
      CVEs are installed at once.
    type: int
  recheck_minutes:
    description:
      - Repeat the health check V(services) on each changed target this many minutes after the last ring.
      - The default is 15. V(0) disables this second health check.
    type: int
  approval_hours:
    description: Hours until a request for approval expires.
    type: int
  wait_seconds:
    description: Seconds that a target may wait for its agent, for other guests with the same service tag, or for
      quorum.
    type: int
"""
