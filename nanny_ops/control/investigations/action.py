"""Proposed actions: an approval starts a second investigation, and the action runs only if that proposes it too."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from msgspec import convert, to_builtins

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.sessions import as_person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.orders import lifecycle, order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.target import guest_of
from nanny_ops.control.patch_records import options
from nanny_ops.control.patching import safeguards
from nanny_ops.control.playbooks import inventory as playbook_inventory
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.playbooks.catalogue import Catalogue, require_ansible
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import review as patch_review
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, Forbidden, NannyError, NotFound, ValidationFailed
from nanny_ops.protocol.diagnosis import MODEL_RULE, Diagnosis
from nanny_ops.protocol.investigation import ProposedAction
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Kind
from nanny_ops.protocol.playbook_run import PlaybookRunRequest
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.text.clock import stamp

#: How long the check, and then the order, waits for the agent: neither may start long after the approval.
LIFETIME = timedelta(minutes=15)
NOT_CONFIRMED = "A new check of the target does not propose this action any more; nothing was changed."


def proposed_actions(diagnosis: Diagnosis) -> list[ProposedAction]:
    """Return the actions in the plans of a diagnosis, each once."""
    found: dict[tuple[str, str], ProposedAction] = {}
    for cause in diagnosis.causes:
        for step in cause.plan:
            if step.action and (step.action, step.argument) not in found:
                found[step.action, step.argument] = ProposedAction(
                    number=len(found) + 1, action=step.action, argument=step.argument, text=step.text, rule=cause.rule
                )
    return list(found.values())


@dataclass(frozen=True)
class Approvals:
    """Turns approved actions into orders, with the rights of whoever has approved them."""

    settings: Settings
    playbooks: Catalogue
    folders: Folders

    def approve(self, tx: Tx, person: Person, investigation_id: str, number: int, now: datetime) -> ProposedAction:
        """Start the check of an action, unless it is under way or ordered. Raises NotFound, Forbidden, Conflict."""
        source = investigation_kind.get(tx, person, investigation_id)
        person.require(source.team_id, "operator", "patch")
        actions = investigation_kind.KIND.to_detail(tx, source, now).actions
        if not 1 <= number <= len(actions):
            raise NotFound(f"There is no action {number}; this investigation proposes {len(actions) or 'none'}.")
        action = actions[number - 1]
        if action.state in {"checking", "ordered"}:
            return action
        # Refuse at once what would be refused after the check.
        if action.action == "playbook":
            self._playbook_request(tx, person, source, action)
        elif action.action == "patch":
            self._plan_patch(tx, person, source, now)
        else:
            self._draft_action(tx, person, source, action, now)
        check = self._draft(tx, person, source, "investigation", source.request, now)
        approval = {"investigation_id": source.id, "number": number}
        link = {"approval": approval, "rules_only": action.rule != MODEL_RULE}
        lifecycle.create(tx, replace(check, request={**check.request, **link}))
        detail = {"proposed": action.action, "argument": action.argument, "check": check.id}
        audit.note(tx, "investigation.approve", source.id, now, source.team_id, **detail)
        return _save(tx, source, replace(action, state="checking", check_id=check.id, reason=""))

    def complete(self, tx: Tx, check: StoredOrder, diagnosis: Diagnosis, now: datetime) -> None:
        """Order or drop the action that a completed investigation was to check, if any."""
        link = investigation_kind.spec_of(check).approval
        source = order_store.get(tx, link.investigation_id, "investigation", [check.team_id]) if link else None
        if link is None or source is None:
            return
        action = investigation_kind.KIND.to_response(source).actions[link.number - 1]
        try:
            _require_confirmed(action, diagnosis)
            order_id = self._place(tx, _approver(tx, check), source, action, now)
        except NannyError as error:
            _save(tx, source, replace(action, state="dropped", reason=error.message))
        else:
            _save(tx, source, replace(action, state="ordered", order_id=order_id))

    def _place(self, tx: Tx, person: Person, source: StoredOrder, action: ProposedAction, now: datetime) -> str:
        if action.action == "patch":
            return rollout_kind.create(tx, self._plan_patch(tx, person, source, now), now).id
        if action.action != "playbook":
            return lifecycle.create(tx, self._draft_action(tx, person, source, action, now)).id
        request = self._playbook_request(tx, person, source, action)
        entry = self.playbooks.find(request.playbook)
        digest = self.playbooks.digest(entry, request.vars)
        return playbook_run.place(tx, person, request, entry, digest, self.folders.home, self.settings, now)[0].id

    def _plan_patch(self, tx: Tx, person: Person, source: StoredOrder, now: datetime) -> rollout_kind.Prepared:
        """Plan the patch of an investigation's target; it reboots nothing. Raises Conflict if it is refused."""
        agent = order_service.get_agent(tx, person, source.agent_id)
        name, select = agent.hostname, {"kinds": ["host"], "agents": [agent.id]}
        if source.vmid is not None:
            guest = guest_of(tx, source, agent)
            if guest is None:
                raise Conflict("The guest is not in the inventory any more; nothing was changed.")
            name, select = patch_review.name_of([(guest.vmid, guest.name)]), {"guest_ids": [guest.id]}
        # A host has no snapshot, so it gets the defaults of a single task for a host.
        terms = safeguards.patch({"mode": "apply"}) if source.vmid is None else {"mode": "apply"}
        given = {"name": name[:128], "select": select, "team_id": source.team_id, "by_hand": True}
        request = convert(safeguards.rollout(given | {"policy": terms}), RolloutRequest)
        policy = options.with_defaults(request.policy, self.settings)
        try:
            return rollout_kind.prepare(tx, person, replace(request, policy=policy), now)
        except ValidationFailed as error:
            raise Conflict(rollout_plan.left_out_reason(error)) from None

    def _draft_action(
        self, tx: Tx, person: Person, source: StoredOrder, action: ProposedAction, now: datetime
    ) -> StoredOrder:
        orders: dict[str, tuple[Kind, dict[str, Any]]] = {
            "reboot": ("reboot", {"reason": f"Proposed by {source.id}"}),
            "service_restart": ("restart", {"unit": action.argument}),
        }
        return self._draft(tx, person, source, *orders[action.action], now)

    def _draft(
        self, tx: Tx, person: Person, source: StoredOrder, kind: Kind, fields: dict[str, Any], now: datetime
    ) -> StoredOrder:
        """Return an order for the target of an investigation, not yet stored."""
        handler = order_kind.find(kind)
        vmid = target_key.parse(source.target).in_request
        address = {"agent_id": source.agent_id, "vmid": vmid, "expires_at": stamp(now + LIFETIME)}
        request = handler.apply_settings(convert({**fields, **address}, handler.request), self.settings)
        return order_service.draft(tx, person, kind, order_service.get_agent(tx, person, source.agent_id), request, now)

    def _playbook_request(
        self, tx: Tx, person: Person, source: StoredOrder, action: ProposedAction
    ) -> PlaybookRunRequest:
        person.require(source.team_id, "admin")
        require_ansible()
        self.playbooks.find(action.argument)
        variable, value = "nanny_agent_id", source.agent_id
        if source.vmid is not None:
            guest = proxmox_store.known_guest(
                tx, proxmox_store.cluster_of(tx, source.agent_id) or source.agent_id, source.vmid
            )
            variable, value = "nanny_guest_id", guest.id if guest else ""
        hosts = playbook_inventory.build(tx, source.team_id).hosts
        limit = [name for name, variables in hosts.items() if variables.get(variable) == value]
        if not limit:  # an empty limit would mean all hosts
            raise Conflict("No address of the target is known, so a playbook cannot reach it.")
        return PlaybookRunRequest(playbook=action.argument, limit=limit, team_id=source.team_id)


def _require_confirmed(action: ProposedAction, diagnosis: Diagnosis) -> None:
    if diagnosis.partial and not diagnosis.only_lacks_readings:
        raise Conflict(f"The check is incomplete; nothing was changed. {diagnosis.partial}")
    causes = [cause for cause in diagnosis.causes if action.rule in {cause.rule, MODEL_RULE}]
    if (action.action, action.argument) not in {
        (step.action, step.argument) for cause in causes for step in cause.plan
    }:
        raise Conflict(NOT_CONFIRMED)


def _approver(tx: Tx, check: StoredOrder) -> Person:
    user = user_store.get(tx, check.created_by)
    if user is None or user.disabled:
        raise Forbidden("The account that approved this action is disabled or deleted.")
    return as_person(tx, user)


def _save(tx: Tx, source: StoredOrder, action: ProposedAction) -> ProposedAction:
    actions = investigation_kind.KIND.to_response(source).actions
    actions[action.number - 1] = action
    conclusion = replace(source.result_as(investigation_kind.Conclusion), actions=actions)
    order_store.change(tx, source.id, result=to_builtins(conclusion))
    return action
