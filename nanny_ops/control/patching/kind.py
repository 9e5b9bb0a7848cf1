"""Patch orders: validation and responses."""

import shlex
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

import msgspec

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import links
from nanny_ops.control.events.store import event_store
from nanny_ops.control.failure_details import patch_details
from nanny_ops.control.failure_details.interface import (
    corrected_verdict,
    next_step_advice,
    repair_record,
    verdict_after_bisection,
    with_reinstalled,
)
from nanny_ops.control.failures.interface import (
    ask_for_rollbacks,
    baseline_for_check,
    can_check_baseline,
    condition_of_order,
    remember_search_step,
)
from nanny_ops.control.fleet import guest_system, left_alone
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import patch_status_store, snapshot_store
from nanny_ops.control.fleet.store.evidence_store import Evidence
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import skips, withholding
from nanny_ops.control.holds.interface import begin_with_holds, describe_pinned_fixes, with_current_holds
from nanny_ops.control.observation.interface import observe_failed_check, regression_check_for
from nanny_ops.control.orders import leases, order_service
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind, Verb, waiting_for
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import UNLISTED, StoredOrder
from nanny_ops.control.orders.target import Target
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import image, options, updater
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.interface import (
    UpgradePatch,
    is_release_upgrade,
    record_repair_wait,
    repair_wait_of,
)
from nanny_ops.control.patch_records.spec import PatchSpec, PatchSummary
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import explanation, patch_record, preview, recovered_spec, safeguards, script_support
from nanny_ops.control.scripts import scripts
from nanny_ops.control.scripts.store.script_store import Script
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import backup_storage, forecast_protection
from nanny_ops.control.snapshots.interface import with_served_storages, with_snapshot_limits
from nanny_ops.control.support.validators import is_package
from nanny_ops.control.update_status import cve, package_pattern, scheduled_scan, status_update
from nanny_ops.errors import Conflict, NoScriptForTarget, ValidationFailed
from nanny_ops.patch_scripts.distribution import named
from nanny_ops.patch_scripts.shipped import identifier
from nanny_ops.protocol import patch_report, record_text, rehearsal
from nanny_ops.protocol.agents.realtime import PATCH_OPERATIONS
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import ENDED, AckAnswer, Outcome, Renew, Status
from nanny_ops.protocol.patch import (
    DEFAULT_EXPIRY,
    PackageChange,
    PatchOperation,
    PatchRecord,
    PatchRequest,
    PatchTerms,
    ResultMetadata,
)
from nanny_ops.protocol.patch_order import OPTIONS, Hold
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.release_upgrade import OPERATION as RELEASE_UPGRADE
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.clock import parse_stamp, stamp, stamp_optional
from nanny_ops.protocol.text.local_times import moment


class PatchKind(OrderKind[PatchRequest, ResultMetadata, PatchOperation]):
    """Patches of hosts and guests. ``gate/kind.py`` adds whether one may begin, and ``result.py`` takes results."""

    name = "patch"
    noun = "patch task"
    request, result, response = PatchRequest, ResultMetadata, PatchOperation
    channel = PATCH_OPERATIONS
    lifetime = timedelta(seconds=DEFAULT_EXPIRY)
    limited = True

    def to_audit(self, order: StoredOrder, verb: Verb) -> tuple[str, dict[str, Any]]:
        """Add the release and the overrides of an upgrade, or the packages of a downgrade."""
        action, detail = super().to_audit(order, verb)
        if verb == "create" and (upgrade := order.request_as(PatchSpec).release_upgrade):
            detail |= {"release": upgrade.to, "overrides": upgrade.overrides}
        if verb == "create" and (downgrade := order.request_as(PatchSpec).downgrade):
            detail |= {"downgrade": downgrade.packages}
        return action, detail

    def with_safeguards(self, given: Any) -> Any:
        """Add the snapshot, the health check and the other defaults of a patch."""
        return safeguards.patch(given) if isinstance(given, dict) else given

    def apply_settings(self, request: PatchRequest, settings: Settings) -> PatchRequest:
        """Return a request with the configured number and age of snapshots to keep, unless it sets them."""
        return options.with_defaults(request, settings)

    def draft(self, tx: Tx, person: Person, agent: Agent, request: PatchRequest, now: datetime) -> Draft:
        """Validate a request and return its draft. Raises Conflict, NotFound, ValidationFailed, NoScriptForTarget."""
        check_arguments(request)
        target = order_target.find(tx, agent, request.vmid, request.lxc_id)
        if not (request.script_id or request.as_shown):  # first, since any other refusal would ask for attention
            _refuse_left_alone(tx, person, agent, target, request.mode)
        options.check(tx, request, target.name, agent.team_id)
        is_bare = safeguards.are_left_out(request, agent)
        request = safeguards.without(request) if is_bare else request
        capability.require_options(agent, request, target.name)
        key = TargetId(agent.cluster_pk or agent.id, patch_status_store.target_key(agent.id, target.name))
        held = skips.of(tx, agent.team_id, key, target.guest or agent).holds(now)
        if request.cves:
            request = cve.restrict(tx, request, key, now)
        if request.as_shown:
            request = preview.apply_dry_run(tx, person, request, target.name, held)
        storage = backup_storage.of_guest(tx, agent, target.guest, request.backup_storage)
        _refuse_held([*request.only, *request.include_held], held)
        script, is_guess = _choose_script(tx, agent, target, request)
        script, node_script = _for_node(tx, agent, target, script)
        spec = replace(_spec_of(request, held), node_script=node_script, guesses_system=is_guess)
        spec = with_served_storages(tx, replace(spec, backup_storage=storage), target.guest)
        spec = _for_script(tx, spec, agent, script, key)
        spec = _with_expected_protection(tx, spec, agent, target)
        spec = _with_checks(tx, spec, person, agent, key, now)
        if not spec.is_only_regression_check:
            spec = image.with_plan(tx, spec, agent, key, target.vmid, now)
            spec = updater.with_plan(tx, spec, agent, key, target.vmid, now)
        if not isinstance(request, UpgradePatch):  # the next release has versions of its own
            spec = withholding.apply(tx, agent.team_id, key, spec, now)
            withholding.refuse_named(request, spec)
        stored = options.spec_to_stored(with_snapshot_limits(tx, spec, agent, target.vmid, now))
        if capability.is_nannyagent(agent):
            options.require_one_argument(stored)
        is_upgrade = isinstance(request, UpgradePatch)
        _require_allowed(tx, agent, target, spec, None if is_upgrade else script, now)
        stored |= {"warnings": [safeguards.LACKING]} if is_bare and spec.mode == "apply" else {}
        return Draft(target=target.name, vmid=target.vmid, spec=stored, script_id=script.id)

    def record_doubts(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Ask whether the guest was rolled back, so that the undone versions are not installed again."""
        if order.spec.mode == "apply":
            ask_for_rollbacks(tx, order, now)

    def to_record(self, order: StoredOrder) -> PatchRecord:
        """Return a patch as its agent gets it."""
        spec = order.request_as(PatchSpec)
        return PatchRecord(
            id=order.id,
            agent_id=order.agent_id,
            script_id=spec.node_script or order.script_id or "",
            script_url=f"/api/patches/{spec.node_script or order.script_id}/script",
            shipped_script=spec.node_script.rpartition("-")[0],
            lxc_id=target_key.parse(order.target).lxc_id,
            vmid=str(order.vmid or ""),
            target=order.target,
            dry_run_probes=spec.dry_run_probes,
            verifies=spec.verifies,
            tries_health_check=spec.tries_health_check,
            reads_connections=spec.reads_connections,
            client=spec.client,
            regression_check=spec.regression_check,
            reboot=spec.reboot,
            was_rolled_back=spec.was_rolled_back,
            served_storages=spec.served_storages,
            needed_copies=spec.needed_copies,
            known_inventory=spec.known_inventory,
            fixes=spec.fixes,
            pins=spec.pins_on_node,
            restart_also=spec.restart_also,
            limit=spec.limit,
            release_upgrade=spec.release_upgrade,
            downgrade=patch_downgrade.for_agent(order),
            undo=spec.undo,
            images=spec.images,
            updaters=spec.updaters,
            **spec.for_agent(),
            expires_at=stamp(order.expires_at),
            created_at=stamp(order.created_at),
            status=order.status,
        )

    def read_record(self, record: dict[str, Any]) -> dict[str, Any]:
        """Return the spec of an order that its agent gives back. Raises msgspec.ValidationError."""
        return options.spec_to_stored(recovered_spec.of(msgspec.convert(record, PatchRecord)))

    def to_response(self, order: StoredOrder) -> PatchOperation:
        """Return a patch as the API shows it, without its packages."""
        return to_response(order)

    def to_responses(self, tx: Tx, found: Sequence[StoredOrder], now: datetime) -> list[PatchOperation]:
        """Return patches for lists; pending ones show the packages that they would exclude if they started now."""
        responses = []
        for order in with_current_holds(tx, found, now):
            condition = None if order.result is None else condition_of_order(tx, order)
            responses.append(replace(to_response(order), condition=condition))
        return responses

    def to_detail(self, tx: Tx, order: StoredOrder, now: datetime) -> PatchOperation:
        """Return a patch with its package list, its report and its record."""
        record = patch_record.patch_record_of(tx, order, is_shown=True) if order.finished_at else None
        if order.result is None:
            return replace(self.to_responses(tx, [order], now)[0], record=record)
        body = patch_store.report_of(tx, order.id)
        report = None if body is None else _current(tx, order, patch_report.restored(body))
        found = replace(to_response(order, patch_store.changes_of(tx, order.id)), report=report)
        found = replace(found, condition=condition_of_order(tx, order))
        verdict = patch_verdict.of(order)
        advice = [*next_step_advice(tx, order, verdict), *patch_details.sequel(tx, order, verdict)]
        if verdict.is_repaired:  # its bisection may have installed some of the updates again
            verdict = verdict_after_bisection(tx, verdict)
            found = with_reinstalled(found, verdict.repair)
            advice += record_text.labelled(repair_record(tx, order, verdict))
            found = replace(found, verdict=verdict)
        advice += patch_details.downgrade_step(tx, order, verdict)
        found = replace(found, is_suspect_outdated=corrected_verdict(tx, order, verdict) != verdict)
        if patch_record.has_guessed_wrong(order, report):
            advice = [phrases.sentence(patch_record.WRONG_GUESS)]
        found = replace(
            found, explanation=explanation.of(tx, order), rebooted_since=patch_record.was_rebooted(tx, order)
        )
        if report is not None and report.pins:
            fixes = describe_pinned_fixes(tx, order.team_id, status_update.place(tx, order), report.pins)
            found = replace(found, pinned_fixes=fixes)
        return replace(found, differences=preview.differences(tx, order, found), advice=advice, record=record)

    def for_agent(self, tx: Tx, order: StoredOrder, agent: Agent, now: datetime) -> StoredOrder:
        """Check the agent's dialect, policy and version of the script. Raises Conflict, NotFound."""
        spec = order.request_as(PatchSpec)
        if capability.is_nannyagent(agent):  # the order was drafted with steps that NannyAgent would leave out
            raise Conflict(f"The task was not created for NannyAgent on {agent.hostname}. Start the task again.")
        target = Target(order.target, order.vmid)
        script = scripts.named(tx, order.script_id or "", [agent.team_id])
        script, node_script = _for_node(tx, agent, target, script)
        if script.id != order.script_id:
            raise Conflict(
                f"The task was created for a different agent version than the one on {agent.hostname}. Start the task "
                "again."
            )
        verified = order_store.find(tx, spec.verifies) if spec.verifies and order.parent_id else None
        if verified and not can_check_baseline(tx, verified, agent):  # its parent has a simpler check
            raise Conflict(f"The agent on {agent.hostname} cannot compare the guest with its state before the patch.")
        if spec.downgrade and spec.downgrade.packages:
            policies.require_downgrades(tx, agent, order.vmid, now)
        if spec.release_upgrade:
            policies.require_allowed(tx, agent, RELEASE_UPGRADE, order.vmid, now, mode="apply")
        _require_allowed(tx, agent, target, spec, None if spec.release_upgrade else script, now)
        return order.with_request(replace(spec, node_script=node_script))

    def protected_on(self, order: StoredOrder) -> set[str] | None:
        """Return the storage for a new backup, if the order is expected to make one."""
        spec = order.request_as(PatchSpec)
        if spec.protect == "none" or order.vmid is None:
            return None
        return set() if spec.expects_snapshot else {spec.backup_storage} - {""}

    def on_lease(self, tx: Tx, order: StoredOrder, now: datetime, *, amends: bool) -> tuple[StoredOrder, str]:
        """Store the holds that apply now."""
        if amends and order.parent_id is None and not is_release_upgrade(order):
            order = withholding.refresh(tx, order, now)
            if refusal := withholding.refusal(order.request_as(PatchSpec)):
                return order, refusal
        return begin_with_holds(tx, order, now, amends=amends)

    def longest_seconds(self, order: StoredOrder) -> int:
        """Add the download and the rehearsal of an upgrade, which have time limits of their own."""
        seconds = super().longest_seconds(order)
        if not is_release_upgrade(order):
            return seconds
        return 2 * seconds + (rehearsal.seconds(seconds) if order.request_as(PatchSpec).rehearse else 0)

    def on_renewal(self, tx: Tx, order: StoredOrder, renewal: Renew, now: datetime) -> StoredOrder:
        """Store whether an upgrade waits for a repair. Raises ValidationFailed."""
        return record_repair_wait(tx, order, renewal.repair_wait, now)

    def is_paused_with_node(self, order: StoredOrder) -> bool:
        """Leave out the steps of a downgrade or a search: they repair a guest, and have pauses of their own."""
        return not patch_downgrade.is_step(order)

    def is_idle(self, order: StoredOrder) -> bool:
        """Return whether it waits for a repair."""
        return repair_wait_of(order) is not None

    def amend(self, order: StoredOrder, answer: AckAnswer) -> AckAnswer:
        """Add the packages that are excluded and pinned now, and the decision on a wait for a repair."""
        spec = order.request_as(PatchSpec)
        return replace(
            answer, exclude=spec.excluded_on_node, pins=spec.pins_on_node, repair_decision=spec.repair_decision
        )

    def on_start_answer(self, tx: Tx, order: StoredOrder, answer: AckAnswer, now: datetime) -> AckAnswer:
        """Give a later check the state before its patch."""
        return replace(answer, before_patch=baseline_for_check(tx, order, now))

    def on_expiry(self, tx: Tx, order: StoredOrder, now: datetime) -> tuple[Outcome, str]:
        """Emit a last line of output that has no newline, such as a prompt."""
        if order.started_at is not None:
            event_store.emit_rest_of_outputs(tx, order, now)
        return super().on_expiry(tx, order, now)

    def judge(self, order: StoredOrder) -> dict[str, Any]:
        """Judge a patch that ends without a result."""
        return patch_verdict.judge_order(order, None)

    def on_end(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Ask for an inventory if the guest may have been started or stopped; else it would lag for minutes."""
        rolled_back = order.outcome in (Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED)
        spec = order.request_as(PatchSpec)
        if order.vmid and order.started_at and (rolled_back or spec.start_stopped):
            query_service.ask(tx, [order.agent_id], "proxmox", now)
        if spec.regression_check is not None and order.result is None:
            observe_failed_check(tx, order)
        if patch_downgrade.is_search_step(order) and order.started_at and order.result is None:
            remember_search_step(tx, order, None, now)

    def end_detail(self, order: StoredOrder) -> dict[str, Any]:
        """Add the level of its verdict, and mark a patch that ran without its protection or has lost a service."""
        result = order.result_as(PatchSummary)
        marks = {name: 1 for name, text in (("unprotected", result.unprotected), ("lost", result.lost)) if text}
        marks |= {"clone_only": 1} if order.request_as(PatchSpec).clone_only else {}
        marks |= {"downgrade": 1} if patch_downgrade.is_downgrade(order) else {}
        upgrade = order.request_as(PatchSpec).release_upgrade
        return {"verdict": patch_verdict.of(order).level, **marks, **({"release": upgrade.to} if upgrade else {})}


KIND = PatchKind()


def release(tx: Tx, person: Person, order_id: str, now: datetime) -> StoredOrder:
    """Release the target of an ended order whose agent has not reported the end of its script. Idempotent.

    Raises NotFound, Forbidden, and Conflict while it is open: an open order must be cancelled first.
    """
    order = order_service.get(tx, person, order_id, KIND.name)
    person.require(order.team_id, "operator", "patch")
    if Status(order.status) not in ENDED:
        raise Conflict(f"The task is {order.status}; cancel it before its target is released.", status=order.status)
    if order.held_until is None:
        return order
    leases.release(tx, order, now)
    about = {"agent": order.agent_id, "target": order.target}
    audit.note(tx, "patch.release", order.id, now, order.team_id, **about)
    return replace(order, held_until=None)


def to_response(order: StoredOrder, packages: list[PackageChange] | None = None) -> PatchOperation:
    """Return an order as the API shows it."""
    spec, result = order.request_as(PatchSpec), order.result_as(PatchSummary)
    return PatchOperation(
        id=order.id,
        agent_id=order.agent_id,
        status=order.status,
        outcome=order.outcome,
        reason=order.reason,
        target=order.target,
        former_guest_id=order.guest_id or "",
        lxc_id=target_key.parse(order.target).lxc_id,
        vmid=str(order.vmid or ""),
        script_id=spec.node_script or order.script_id or "",
        script_url=f"/api/patches/{spec.node_script or order.script_id}/script",
        **spec.shown(),
        created_by=order.created_by,
        as_shown=spec.as_shown,
        cves=spec.cves,
        release_upgrade=spec.release_upgrade,
        downgrade=spec.downgrade,
        repair_wait=repair_wait_of(order),
        batch_id=order.parent_id or "",
        created_at=stamp(order.created_at),
        updated_at=stamp(order.updated_at),
        expires_at=stamp(order.expires_at),
        delivered_at=stamp_optional(order.delivered_at),
        started_at=stamp_optional(order.started_at),
        finished_at=stamp_optional(order.finished_at),
        waiting_for=waiting_for(order),
        warnings=order.spec.warnings,
        silent_since=stamp_optional(order.silent_at) if order.status == Status.RUNNING else None,
        holds_until=stamp_optional(order.held_until),
        duration=result.duration,
        exit_code=result.exit_code,
        stdout_truncated=result.stdout_truncated,
        stderr_truncated=result.stderr_truncated,
        package_count=result.package_count,
        image_count=result.image_count,
        updated_applications=result.updated_applications,
        unprotected=result.unprotected,
        lost=result.lost,
        verdict=patch_verdict.of(order),
        history=result.history,
        package_list=packages,
        outputs_dropped_at=stamp_optional(order.outputs_dropped_at),
    )


def _current(tx: Tx, order: StoredOrder, report: PatchReport) -> PatchReport:
    """Return a report with whether the snapshot or backup has been removed since."""
    shield = report.protection
    if shield is None or not shield.name or order.vmid is None:
        return report
    row = snapshot_store.named(tx, status_update.place(tx, order)[0], order.vmid, shield.kind, shield.name)
    gone = row is not None and row.state not in snapshot_store.EXISTING_STATES
    return replace(report, protection=replace(shield, removed_since=True)) if gone else report


def check_arguments(request: PatchTerms) -> None:
    """Raise ValidationFailed for names and arguments that cannot be passed to a script."""
    for pattern in request.exclude:
        package_pattern.check("exclude", pattern)
    for pattern in request.include_held:
        package_pattern.check("include_held", pattern)
    for name in request.only:
        if not is_package(name):
            raise ValidationFailed(f"only: {name!r} is not the name of a package.", field="only")
    if both := sorted(set(request.exclude) & set(request.only)):
        raise ValidationFailed(f"only: '{both[0]}' is excluded at the same time.", field="only")
    if "\0" in request.script_args:
        raise ValidationFailed("script_args: must not contain a NUL character.", field="script_args")
    try:
        shlex.split(request.script_args)
    except ValueError as error:
        raise ValidationFailed(f"script_args: cannot be split into arguments: {error}.", field="script_args") from None


def _require_allowed(
    tx: Tx, agent: Agent, target: Target, spec: PatchSpec, script: Script | None, now: datetime
) -> None:
    """Raise Conflict if the agent's policy forbids a patch.

    A release upgrade has no ``script``: it runs the agent's own, under a permission of its own.
    """
    hooks = [scripts.named(tx, hook.script_id, [agent.team_id]) for hook in spec.hooks]
    policies.require_no_own_steps(tx, agent, target.vmid, spec, now)
    if fetched := [script, *hooks] if script else hooks:
        policies.require_allowed(tx, agent, KIND.name, target.vmid, now, mode=spec.mode, scripts=fetched)
    if spec.rehearse and spec.mode == "apply" and target_key.parse(target.name).is_container:
        policies.require_rehearsals(tx, agent, now)


def _refuse_held(only: Sequence[str], held: Sequence[Hold]) -> None:
    """Raise Conflict if an order names a package that is held back."""
    by_pattern = {item.name: item for item in held}
    for name in only:
        if pattern := package_pattern.first_match(name, by_pattern):
            item = by_pattern[pattern]
            until = f" until {moment(parse_stamp(item.expires_at))}" if item.expires_at else ""
            raise Conflict(f"'{name}' is held{until}: {item.reason}", package=name)


def _spec_of(request: PatchRequest, held: Sequence[Hold]) -> PatchSpec:
    return PatchSpec(
        mode=request.mode,
        script_args=request.script_args,
        exclude=request.exclude,
        only=request.only,
        include_held=request.include_held,
        security_only=request.security_only,
        timeout_seconds=request.timeout_seconds,
        holds=list(held),
        script_id=request.script_id,
        ignore_exclusion=request.ignore_exclusion,
        as_shown=request.as_shown,
        cves=request.cves,
        **{name: getattr(request, name) for name in OPTIONS},
    )


def _with_expected_protection(tx: Tx, spec: PatchSpec, agent: Agent, target: Target) -> PatchSpec:
    if target.guest is None or not spec.backup_storage or spec.protect != "prefer-snapshot":
        return spec
    return replace(spec, expects_snapshot=forecast_protection.allows_snapshot(tx, agent, target.guest))


def _with_checks(tx: Tx, spec: PatchSpec, person: Person, agent: Agent, place: TargetId, now: datetime) -> PatchSpec:
    """Return a spec with what a dry run reads beside the pending updates."""
    if spec.mode != "dry-run":
        return spec
    check = regression_check_for(tx, agent, place, now)
    if check is not None and person.id == UNLISTED:
        return replace(spec, regression_check=replace(check, alone=True))
    is_guest = not target_key.parse(place.key).is_host
    is_unread = is_guest and capability.is_current(agent) and not links.are_known(tx, place)
    tries = scheduled_scan.tries_health_check(tx, person, place)
    return replace(spec, tries_health_check=tries, reads_connections=is_unread, regression_check=check)


def _for_script(tx: Tx, spec: PatchSpec, agent: Agent, script: Script, place: TargetId) -> PatchSpec:
    """Return a spec with the further options that its agent and script have; the forecast warns of the others."""
    if spec.restart_services and script_support.obstacle(agent, script, script_support.RESTART_SERVICES):
        spec = replace(spec, restart_services=False, restart_except=[])
    if not script_support.obstacle(agent, script, script_support.INVENTORY):
        spec = replace(spec, known_inventory=fleet_installed.known_digest(patch_status_store.find(tx, *place)))
    if spec.mode == "apply" and not script_support.obstacle(agent, script, script_support.PINS):
        spec = replace(spec, pins=[])
    if not script_support.obstacle(agent, script, script_support.FIXES):
        spec = replace(spec, fixes=cve.security_fixes(tx, place))
    return spec


def _refuse_left_alone(tx: Tx, person: Person, agent: Agent, target: Target, mode: str) -> None:
    """Raise NoScriptForTarget, with ``kept_by`` in its details, for a guest that something else keeps current."""
    if (guest := target.guest) is None:
        return
    evidence = Evidence(guest.kind, guest.ostype, guest.body, _checked(tx, agent, target))
    is_daily_check = person.id == scheduled_scan.SCAN_AUTHOR
    alone = left_alone.from_outside(evidence) if is_daily_check else left_alone.of(evidence)
    # A dry run shows whether the restriction was lifted.
    if alone is not None and not (alone.kept_by == "restricted_agent" and mode == "dry-run"):
        raise NoScriptForTarget(alone.reason, kept_by=alone.kept_by)


def _choose_script(tx: Tx, agent: Agent, target: Target, request: PatchRequest) -> tuple[Script, bool]:
    """Return the named script, or the shipped one in a version that the node allows; and whether that is a guess."""
    if request.script_id:
        return scripts.named(tx, request.script_id, [agent.team_id]), False
    is_guess = False
    guest, checked = target.guest, _checked(tx, agent, target)
    if guest is None or (guest.kind == "lxc" and not guest.ostype):
        names = guest_system.with_checked([agent.platform, agent.platform_family], checked)
    else:
        names = guest_system.system_names(Evidence(guest.kind, guest.ostype, guest.body, checked))
        if guest.kind == "qemu" and not named(names):
            if not (request.start_stopped and guest.status == "stopped"):
                raise NoScriptForTarget(guest_system.unknown_reason(tx, guest))
            names, is_guess = [guest_system.FIRST_GUESS], True
    return scripts.among(tx, scripts.for_families(tx, names), policies.pinned_scripts(tx, agent)), is_guess


def _checked(tx: Tx, agent: Agent, target: Target) -> dict[str, Any]:
    """Return what earlier orders have found on a target."""
    key = patch_status_store.target_key(agent.id, target.name)
    kept = patch_status_store.find(tx, agent.cluster_pk or agent.id, key)
    return kept.body if kept else {}


def _for_node(tx: Tx, agent: Agent, target: Target, script: Script) -> tuple[Script, str]:
    """Return a shipped script in the agent's own version, and that version's id, where only that may run.

    If the control plane has never had that version, the given one stands for it in the questions about its options.
    """
    sha256 = policies.only_version(tx, agent, target.vmid, script)
    if not sha256:
        return script, ""
    return scripts.among(tx, script, [sha256]), identifier(script.name, sha256)
