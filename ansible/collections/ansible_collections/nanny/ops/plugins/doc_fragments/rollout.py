# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Options that schedules and rollouts share."""

from __future__ import annotations


class ModuleDocFragment:
    """What a rollout does, and to which targets."""

    DOCUMENTATION = r"""
options:
  team:
    description: The name or ID of the team; needed if the token is valid in several.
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
    description: The targets that match every given key.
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
        description: IDs of guests.
        type: list
        elements: int
      guest_ids:
        description: Guests by C(nanny.guest_id) of the inventory, which tells apart equal VMIDs of several clusters.
        type: list
        elements: str
        version_added: 0.7.0
      ranges:
        description: Ranges of guest IDs, such as V(100-199).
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
        description: Pools.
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
        description: Targets with such pending updates.
        type: str
        choices: [security, any, unknown]
  exclude_targets:
    description: Targets to leave out.
    type: dict
    suboptions: *selection
  all:
    description: Select all guests; needed if O(select) is empty.
    type: bool
  reboot:
    description: When to reboot a patched target; unless given V(never), or V(if-required) with the careful defaults.
    type: str
    choices: [never, if-required, always]
  reboot_timeout_seconds:
    description: The time that a reboot may take.
    type: int
  rings:
    description: The rings in order; targets that no ring takes form a last one.
    type: list
    elements: dict
    suboptions:
      name:
        description: A label.
        type: str
      canary:
        description:
          - For the first ring. Take the targets that have updates and the tag C(canary).
          - If there are none, take one that has updates, if possible without the tag C(prod) and without HA.
        type: bool
        version_added: 0.3.0
      names:
        description: Take targets with these names or shell patterns.
        type: list
        elements: str
      tags:
        description: Take targets with these tags.
        type: list
        elements: str
      percent:
        description: Take targets until this share of all is reached.
        type: int
      concurrency:
        description: Targets at a time.
        type: int
      widen:
        description:
          - Take one more target at a time for each that succeeds, up to the limits of node, storage and cluster.
          - A new careful schedule or a careful rollout does that in each ring without O(rings[].concurrency).
        type: bool
        version_added: 0.7.0
      bake_seconds:
        description: The time to wait before the next ring.
        type: int
      max_failures:
        description: Failures that do not halt the rollout.
        type: int
      max_failure_percent:
        description: The same as a share of the ring.
        type: int
      accept:
        description: Further outcomes that count as success.
        type: list
        elements: str
  service_tags:
    description: Patterns of tags whose members are never down at the same time; V(service-*) unless given.
    type: list
    elements: str
  approvers:
    description: The number of users who must approve the plan, at most 2.
    type: int
  versions:
    description: With V(tested), later rings install the versions that the first ring got.
    type: str
    choices: [newest, tested]
  if_gone:
    description: What happens if a tested version is not offered any more.
    type: str
    choices: [skip, halt, install]
  if_untested:
    description: What happens if a target needs an update that no canary got.
    type: str
    choices: [skip, halt, install]
  after_failure:
    description:
      - With V(continue), targets that need repair are left out, and
        the next run of a schedule replaces a rollout that failures have halted.
    type: str
    choices: [wait, continue]
  max_rollbacks:
    description:
      - With O(after_failure=continue) and more than V(1), the same run goes on after a rollback. It tries parts of the
        guest's updates until only the faulty one is left, and rolls the guest back at most so often.
    type: int
    version_added: 0.6.0
  min_age_hours:
    description: Hours since a check first saw a version until it is installed; fixes of exploited CVEs do not wait.
    type: int
  recheck_minutes:
    description:
      - Minutes after the last ring until the probe C(services) looks at each changed target once more.
      - V(0) means never.
    type: int
  halt_on:
    description: With V(verdict) a target that is degraded or unknown after its patch has failed, whatever the outcome.
    type: str
    choices: [outcome, verdict]
  approval_hours:
    description: Hours until a request for approval expires.
    type: int
  wait_seconds:
    description: How long a target may wait for its agent, its service or quorum.
    type: int
"""
