"""The orders that a rollout places for the steps of a target."""

from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.fleet import missing_agent
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.holds.withholding import ContinuingPatch
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import image
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching.interface import FULL_UPGRADE_MANAGERS, MAX_PREVIEW_PACKAGES, RPM_MANAGERS
from nanny_ops.control.rollouts import as_shown
from nanny_ops.control.scripts import scripts
from nanny_ops.control.snapshots.rollback import AutomaticRollback
from nanny_ops.control.update_status import cve
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.errors import Conflict
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.probe import STATELESS
from nanny_ops.protocol.reboot import RebootRequest
from nanny_ops.protocol.rollout import RolloutRequest, TargetStep


def draft(
    tx: Tx, request: RolloutRequest, machine: Candidate, step: TargetStep, user_id: str, now: datetime
) -> StoredOrder:
    """Return the order for a step, not yet stored. Raises Conflict, NotFound, ValidationFailed, NoScriptForTarget."""
    if (agent := machine.agent) is None:
        raise Conflict(missing_agent.explain(tx, machine.place.scope, machine.node))
    if request.approvers:
        capability.require_current(agent, "be limited to an approved plan")
    person = Person(user_id, "", "", is_admin=False, roles={agent.team_id: "operator"})
    vmid = target_key.parse(machine.target).in_request
    spec: dict[str, Any] = {"name": machine.name, "node": machine.node}
    if step == "reboot":
        reason = "After a patch" if request.by_hand else f"Rollout {request.name}".strip()
        timeout = request.reboot_timeout_seconds
        reboot = RebootRequest(
            agent_id=agent.id, vmid=vmid, reason=reason, timeout_seconds=timeout, emergency=request.policy.emergency
        )
        draft = order_service.draft_step(tx, person, "reboot", agent, reboot, now)
        spec["keep_quorum"] = machine.guest is None and agent.cluster_pk is not None
        spec["after_patch"] = True
        if served := storage_server.served_by(tx, machine.place.scope, draft.vmid).storages:
            spec["served_storages"] = served
    else:
        kind = ContinuingPatch if request.is_unattended or step == "probe" else PatchRequest
        patch = kind(**vars(request.policy), agent_id=agent.id, vmid=vmid)
        if step == "probe":  # a guest that was excluded after its patch is still checked
            patch = replace(patch, ignore_exclusion=True)
        elif request.as_shown:
            patch = as_shown.bind(tx, request.as_shown, machine.place, patch)
        if patch.cves and (step == "probe" or cve.is_closed(tx, patch, machine.place, now)):
            patch = replace(patch, cves=[], mode="dry-run", protect="none")  # closed since the plan
        draft = order_service.draft_step(tx, person, "patch", agent, patch, now)
    if step == "probe":
        spec |= {"mode": "dry-run", "protect": "none", "dry_run_probes": True}
        draft.request.pop("held_back", None)
        draft.request.pop("regression_check", None)
    draft.request.update(spec)  # a copy of the order for each target slows a large plan
    return draft


def draft_rollback(
    tx: Tx, machine: Candidate, snapshot: str, user_id: str, now: datetime, *, patch_id: str, start: bool
) -> StoredOrder:
    """Return the order that rolls a guest back, not yet stored. Raises Conflict, NotFound, ValidationFailed."""
    if (agent := machine.agent) is None:
        raise Conflict(missing_agent.explain(tx, machine.place.scope, machine.node))
    person = Person(user_id, "", "", is_admin=False, roles={agent.team_id: "operator"})
    vmid = target_key.parse(machine.target).in_request
    request = AutomaticRollback(agent_id=agent.id, vmid=vmid, snapshot=snapshot, patch_id=patch_id, start=start)
    child = order_service.draft_step(tx, person, "rollback", agent, request, now)
    return child.with_request(replace(child.spec, name=machine.name, node=machine.node))


def can_probe(request: RolloutRequest, machine: Candidate) -> bool:
    """Return whether the policy has probes that the target's agent can run without a patch."""
    capable = machine.agent is not None and not capability.is_nannyagent(machine.agent)
    return (
        capable and request.policy.mode == "apply" and any(probe.kind in STATELESS for probe in request.policy.probes)
    )


def restrict(tx: Tx, child: StoredOrder, packages: list[dict[str, Any]] | None) -> StoredOrder:
    """Return a patch that upgrades only the packages of an approved plan, as far as its script can choose."""
    if packages is None or child.request_as(PatchSpec).cves:  # they have chosen its packages already
        return child
    excluded = set(child.request_as(PatchSpec).excluded)
    script = scripts.named(tx, child.script_id or "", [child.team_id]).name
    chosen = [item["name"] for item in packages if item["old_version"] or script in RPM_MANAGERS]
    names = [name for name in chosen if not first_match(name, excluded)]
    if not names:  # an empty list would mean all; a dry run still reports whether a reboot is required
        return replace(child, request=image.without_packages(child.request))
    if len(names) > MAX_PREVIEW_PACKAGES or script in FULL_UPGRADE_MANAGERS:
        return child
    return child.with_request(replace(child.request_as(PatchSpec), only=names))
