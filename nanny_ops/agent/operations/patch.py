"""Patches: fetch the script, verify it, run it once, and upload its result."""

import hashlib
import logging
import shlex
from dataclasses import replace
from pathlib import Path
from typing import ClassVar
from urllib.parse import quote

from nanny_ops.agent.client import Part
from nanny_ops.agent.context import Context
from nanny_ops.agent.job_operation import JobOperation, guest_of, vmid_of
from nanny_ops.agent.order import OFFLINE_SINCE, Finding, Order, Refused, convert_record
from nanny_ops.agent.script import Script, Scripts, allowed
from nanny_ops.errors import Rejected
from nanny_ops.machine.interface.plan import (
    FROM_ORDER,
    CarriedBaseline,
    HookScript,
    PinPlan,
    Plan,
    RegressionPlan,
    for_dry_run,
)
from nanny_ops.machine.interface.verbs import Job, ScriptJob
from nanny_ops.machine.launch.launcher import DOWNGRADES, PROTECTION
from nanny_ops.machine.trust import carried_baseline, client_check, regression_check
from nanny_ops.machine.trust.policy import HOST
from nanny_ops.patch_scripts.assembled import release_script
from nanny_ops.protocol import rehearsal, release_upgrade, repair_wait
from nanny_ops.protocol.agents.policy import no_command_probes
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.before_patch import BeforePatch
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.operation import Kind, Outcome
from nanny_ops.protocol.patch import MAX_TIMEOUT, OUTPUT_CAP, PatchRecord, ResultMetadata, script_argv
from nanny_ops.protocol.patch_order import SNAPSHOT_HOURS, SNAPSHOT_KEEP, Hook
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.updater import PREFIX, UpdaterPlan, is_application

log = logging.getLogger(__name__)
#: Seconds allowed for the steps around a script except hooks.
STEPS = 3600
#: Bytes sent of each output after the control plane refused the full result as too large.
TRUNCATED_BYTES = 256 * 1024
REASON_CAP, PACKAGES_CAP = 4096, 50_000
#: Statuses after which a smaller result may be accepted.
_TRIMMABLE = frozenset({400, 413, 422})


class Patch(JobOperation[PatchRecord]):
    """Carries out patches of this host and its guests."""

    kind: ClassVar[Kind] = "patch"
    record = PatchRecord
    result_path = "/api/patches/{id}/results"
    may_run_elsewhere = True

    def __init__(self, context: Context) -> None:
        """Store the context."""
        super().__init__(context)
        self._scripts = Scripts(context.client, context.trust, context.policy)
        self._offline_scripts = replace(self._scripts, kept=context.offline_scripts)

    def check_policy(self, order: Order) -> None:
        """Refuse an order that may not start now; it does not wait, since a start hours later would be unexpected.

        Mode, target and scripts are checked as each script is fetched.
        """
        record = _record_of(order)
        if record.release_upgrade is not None:
            self._check_release_upgrade(order, record)
        if (record.downgrade or record.undo) and (record.mode != "apply" or OFFLINE_SINCE in order.record):
            raise Refused(Outcome.REFUSED, "A downgrade has no dry run, and no schedule starts it.")
        if record.update_images and record.mode == "apply" and (refusal := self._policy.refuses_images()):
            raise Refused(Outcome.REFUSED, refusal)
        if _runs_updaters(record, self.target(order)) and (
            refusal := self._policy.refuses_updaters(self.target(order))
        ):
            raise Refused(Outcome.REFUSED, refusal)
        if record.rehearse and record.mode == "apply" and (refusal := self._policy.refuses_rehearsals()):
            raise Refused(Outcome.REFUSED, refusal)
        if refusal := self._policy.refuses_time(self._now(), dry_run=record.mode == "dry-run"):
            raise Refused(Outcome.REFUSED, refusal)

    def _check_release_upgrade(self, order: Order, record: PatchRecord) -> None:
        if record.mode != "apply" or OFFLINE_SINCE in order.record:
            raise Refused(Outcome.REFUSED, "A release upgrade has no dry run, and no schedule starts it.")
        if refusal := self._policy.refuses_operation(release_upgrade.OPERATION, self.target(order)):
            raise Refused(Outcome.REFUSED, refusal)

    async def prepare(self, order: Order) -> ScriptJob:
        """Return the job of an order. Raises Refused, Unreachable."""
        record, target = _record_of(order), self.target(order)
        argv = _argv(record)
        scripts = self._offline_scripts if OFFLINE_SINCE in order.record else self._scripts
        if record.release_upgrade is None:
            script = await _script(record, scripts, target)
            is_signed = bool(script.signatures) or scripts.trust.needs_no_signature(script.sha256)
            plan = await plan_of(record, scripts, target=target, signed=is_signed)
        else:
            content = release_script()
            script = Script(id=record.script_id, content=content, sha256=hashlib.sha256(content).hexdigest())
            # Probe commands are refused as where scripts must be signed: the permission to upgrade does not cover them.
            plan = await plan_of(_for_release_upgrade(record), scripts, target=target, signed=True)
        if plan is not None and plan.protect.endswith("snapshot"):
            plan = replace(plan, bind_snapshots=self._policy.bind_snapshots)
        job = ScriptJob(
            job_id=order.id,
            vmid=vmid_of(order),
            script=script.content,
            sha256=script.sha256,
            argv=argv,
            timeout_seconds=min(max(1, record.timeout_seconds), MAX_TIMEOUT),
            dry_run=record.mode == "dry-run",
            output_cap=OUTPUT_CAP,
            script_id=script.id,
            signatures=script.signatures,
            threshold=len(script.signatures),
            plan=plan,
            guest=guest_of(order),
            images=_images(record),
            updaters=_updaters(record, target),
            tries_health_check=record.tries_health_check and record.mode == "dry-run",
            reads_connections=record.reads_connections,
            client=record.client,
            pins=_pins(record),
        )
        job = regression_check.bounded(replace(job, regression_check=_regression_plan(record, None)), self._policy)
        return allowed(client_check.bounded(job, self._policy, self._now()), self._policy)

    def amend(self, job: Job, order: Order) -> Job:
        """Return the job with the exclusions and the baseline that came when its start was granted. Raises Refused."""
        assert isinstance(job, ScriptJob)  # noqa: S101  as prepared
        record = _record_of(order)
        plan = _with_baseline(job.plan, order.before_patch)
        job = replace(job, argv=_argv(record), images=_images(record), plan=plan, pins=_pins(record))
        job = replace(job, updaters=_updaters(record, self.target(order)))
        job = replace(job, regression_check=_regression_plan(record, order.before_patch))
        job = regression_check.bounded(job, self._policy)
        return allowed(carried_baseline.bounded(job, self._policy, self._now()), self._policy)

    def extra_seconds(self, record: PatchRecord) -> int:
        """Return the maximum seconds that a job may take in addition to its script."""
        if record.mode == "dry-run" and not (record.start_stopped or record.dry_run_probes or record.replace_packages):
            return STEPS if record.regression_check else 0
        protection = PROTECTION if record.protect != "none" or record.release_upgrade or record.undo else 0
        download = record.timeout_seconds if record.release_upgrade else 0
        hooks = sum(hook.timeout_seconds for hook in record.hooks)
        has_images = record.update_images or (record.downgrade and record.downgrade.images)
        images = 2 * record.timeout_seconds if has_images else 0  # to pull them, and to recreate containers
        updaters = record.timeout_seconds if record.run_updaters else 0
        trial = rehearsal.seconds(record.timeout_seconds) if record.rehearse else 0
        wait = record.release_upgrade.wait_for_repair_seconds if record.release_upgrade else 0
        repairs = repair_wait.longest(wait, record.timeout_seconds)
        remedies = (
            DOWNGRADES * (record.timeout_seconds + STEPS) if record.saves_packages and record.mode == "apply" else 0
        )
        steps = record.bake_seconds + hooks + STEPS + protection
        return steps + download + images + updaters + trial + repairs + remedies

    async def deliver(self, order: Order, finding: Finding) -> None:
        """Upload the result, truncated if it is too large. Raises Rejected, Unreachable.

        If it is still refused, for example by a proxy with a lower limit, it is sent without outputs and packages, so
        that the outcome is never lost.
        """
        try:
            await self._upload(order, finding, cap=0)
        except Rejected as error:
            if error.details.get("status") not in _TRIMMABLE:
                raise
            log.warning("event=result_trimmed operation=%s reason=%r", order.id, error.message)
        else:
            return
        try:
            await self._upload(order, finding, cap=TRUNCATED_BYTES)
        except Rejected as error:
            if error.details.get("status") not in _TRIMMABLE:
                raise
            await self._upload(order, _bare(finding, error), cap=TRUNCATED_BYTES)

    async def _upload(self, order: Order, finding: Finding, *, cap: int) -> None:
        parts = [Part("metadata", self.result(order, finding, cut=bool(cap)), "application/json")]
        for name, path in (("stdout", finding.stdout_path), ("stderr", finding.stderr_path)):
            parts.append(Part(name, Path(path) if path else None, "text/plain", f"{name}.txt", cap))
        path = self.result_path.format(id=quote(order.id, safe=""))
        await self._client.request("POST", path, parts=parts)

    def result(self, order: Order, finding: Finding, *, cut: bool = False) -> ResultMetadata:
        """Return the result without the outputs; ``cut`` means that they were truncated for sending."""
        return ResultMetadata(
            operation_id=order.id,
            success=finding.success,
            duration=finding.duration,
            lxc_id=str(order.record.get("lxc_id") or order.record.get("vmid") or "")[:64],
            timestamp=finding.finished_at or stamp(self._now()),
            package_list=finding.packages[:PACKAGES_CAP],
            outcome=finding.outcome,
            reason=finding.reason[:REASON_CAP],
            exit_code=finding.exit_code,
            started_at=finding.started_at,
            stdout_truncated=finding.stdout_truncated or cut,
            stderr_truncated=finding.stderr_truncated or cut,
            lease=order.lease,
            claim=order.claim,
            report=finding.report,
            may_run=finding.may_run,
            baseline=finding.baseline,
        )


def _record_of(order: Order) -> PatchRecord:
    """Return an order's record; one that undoes a patch loses the steps of a patch. Raises Refused."""
    record = convert_record(order, PatchRecord)
    if record.undo is None:
        return record
    # Only the comparison of the services knows the state before that patch.
    probes = [probe for probe in record.probes if probe.kind == "services"] or [Probe(kind="services")]
    record = replace(record, probes=probes, protect="none", hooks=[], bake_seconds=0, reboot="never", rehearse=False)
    return replace(record, update_images=False, run_updaters=False)


async def _script(record: PatchRecord, scripts: Scripts, target: str) -> Script:
    if record.shipped_script:
        return await scripts.of_package(record.shipped_script, mode=record.mode, target=target)
    return await scripts.fetch(record.script_id, record.script_url, mode=record.mode, target=target)


def _for_release_upgrade(record: PatchRecord) -> PatchRecord:
    """Return the order with what a release upgrade always has: a snapshot and the health check."""
    overrides = record.release_upgrade.overrides if record.release_upgrade else []
    has_services = any(probe.kind == "services" for probe in record.probes)
    return replace(
        record,
        protect="prefer-snapshot" if release_upgrade.NO_SNAPSHOT in overrides else "require-snapshot",
        probes=record.probes if has_services else [Probe(kind="services"), *record.probes],
        reboot="never",  # no later order reboots it
    )


def _release_argv(record: PatchRecord, to: str) -> list[str]:
    argv = [f"--release={to}", f"--lock-timeout={record.lock_timeout_seconds}"]
    if packages := [name for name in record.exclude if not is_application(name)]:
        argv.append("--exclude=" + ",".join(packages))
    if record.known_inventory:
        argv.append(f"--inventory={record.known_inventory}")
    return argv


def _argv(record: PatchRecord) -> list[str]:
    upgrade = record.release_upgrade
    try:
        argv = _release_argv(record, upgrade.to) if upgrade else script_argv(record, shlex.split(record.script_args))
    except ValueError as error:
        raise Refused(Outcome.REFUSED, f"The script's arguments cannot be split into words: {error}.") from error
    if any("\0" in argument for argument in argv):
        raise Refused(Outcome.REFUSED, "The script's arguments contain a NUL character.")
    return argv


def _pins(record: PatchRecord) -> PinPlan | None:
    return None if record.pins is None else PinPlan(held=record.pins)


def _images(record: PatchRecord) -> ImagePlan | None:
    if record.images is None:
        return None
    held, update = [name for name in record.exclude if is_image(name)], record.update_images and record.mode == "apply"
    return replace(
        record.images,
        update=update,
        held=held,
        accepted=record.accept_outside_data,
        portainer_stacks=update and record.portainer_stacks,
    )


def _runs_updaters(record: PatchRecord, target: str) -> bool:
    """Return whether an order starts updaters; a host among the targets of a schedule just gets its packages."""
    is_patch = record.mode == "apply" and record.release_upgrade is None
    return record.run_updaters and record.updaters is not None and is_patch and target != HOST


def _updaters(record: PatchRecord, target: str) -> UpdaterPlan | None:
    if record.updaters is None or target == HOST:
        return None
    held = [name for name in record.exclude if is_application(name)]
    accepted = [name.removeprefix(PREFIX).lower() for name in record.accept_outside_data]
    return replace(record.updaters, run=_runs_updaters(record, target), held=held, accepted=accepted)


def _with_baseline(plan: Plan | None, before_patch: BeforePatch | None) -> Plan | None:
    """Return the plan of a later check with what the control plane has of the patch; other plans stay as they are."""
    if plan is None or not (plan.verifies or plan.undo) or before_patch is None:
        return plan
    carried = CarriedBaseline(packed=before_patch.baseline) if before_patch.baseline else None
    return replace(
        plan, carried=carried, after_rollback=before_patch.is_rolled_back, may_remedy=before_patch.may_remedy
    )


def _regression_plan(record: PatchRecord, before_patch: BeforePatch | None) -> RegressionPlan | None:
    check = record.regression_check
    if check is None:
        return None
    plan = RegressionPlan(
        alone=check.alone, tested=check.tested, accepted=check.accepted, server_work=check.server_work
    )
    if before_patch is not None and before_patch.is_rolled_back:
        return plan
    return replace(plan, patch_id=check.patch_id, carried=before_patch.baseline if before_patch else "")


def _bare(finding: Finding, error: Rejected) -> Finding:
    lost = f" [{counted(len(finding.packages), 'package')} and the outputs were refused: {error.message[:300]}]"
    reason = finding.reason[: REASON_CAP - len(lost)] + lost
    return replace(finding, reason=reason, packages=[], report=None, baseline="", stdout_path="", stderr_path="")


async def plan_of(record: PatchRecord, scripts: Scripts, *, target: str, signed: bool) -> Plan | None:
    """Return an order's plan, or None for a dry run without extra steps. Raises Refused, Unreachable.

    ``signed`` means that this machine requires signed scripts; unsigned probe commands are then refused too.
    """
    if record.mode == "dry-run" and not (record.start_stopped or record.dry_run_probes):
        return None
    if signed and any(probe.kind == "command" for probe in record.probes):
        if not scripts.policy.allows_own_scripts(target):
            raise Refused(Outcome.REFUSED, no_command_probes(target))
        message = "This machine requires signed scripts, and probe commands are unsigned; use a hook instead."
        raise Refused(Outcome.REFUSED, message)
    dry = record.mode == "dry-run"
    keep, hours = record.snapshot_keep, record.snapshot_max_age_hours
    probes = list(record.probes)
    has_applications = record.update_images or _runs_updaters(record, target)
    if record.downgrade and record.downgrade.is_search_step:
        probes = []  # the search has a test of its own
    elif (has_applications or record.downgrade) and not dry and all(probe.kind != "services" for probe in probes):
        probes.append(Probe(kind="services"))  # nothing else tells whether such a version works
    plan = Plan(
        protect=record.protect,
        backup_max_age_hours=record.backup_max_age_hours,
        backup_storage=record.backup_storage,
        rollback=record.rollback,
        bake_seconds=record.bake_seconds,
        hooks=[] if dry else [await _hook(hook, record, scripts, target) for hook in record.hooks],
        probes=probes,
        dry_run_probes=record.dry_run_probes,
        verifies=record.verifies if dry else "",
        reboot=record.reboot,
        keep_snapshots=SNAPSHOT_KEEP if keep is None else keep,
        keep_snapshot_hours=SNAPSHOT_HOURS if hours is None else hours,
        needed_copies=record.needed_copies,
        release_upgrade=record.release_upgrade,
        was_rolled_back=record.was_rolled_back,
        undo=record.undo,
        served_storages=record.served_storages,
        downgrade=record.downgrade,
        **{name: getattr(record, name) for name in FROM_ORDER},
    )
    return for_dry_run(plan) if dry else replace(plan, save_packages=record.saves_packages)


async def _hook(hook: Hook, record: PatchRecord, scripts: Scripts, target: str) -> HookScript:
    script = await scripts.fetch(hook.script_id, hook.script_url, mode=record.mode, target=target)
    if any("\0" in argument for argument in hook.args):
        raise Refused(Outcome.REFUSED, "A hook's arguments contain a NUL character.")
    return HookScript(
        stage=hook.stage,
        script_id=hook.script_id,
        script=script.content,
        sha256=hashlib.sha256(script.content).hexdigest(),
        argv=list(hook.args),
        timeout_seconds=min(max(1, hook.timeout_seconds), MAX_TIMEOUT),
        on_failure=hook.on_failure,
        signatures=script.signatures,
        threshold=len(script.signatures),
    )
