"""Authorize a job: validate its fields, the owner's policy, and the signatures of its script.

The daemon has already checked all this, but may be compromised. Files are read again for each job, so that the owner's
changes take effect immediately.
"""

import hashlib
import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path

import nanny_ops
from nanny_ops.errors import MachineError, SettingsError, ValidationFailed, VerbRefused
from nanny_ops.helper import file_ownership, probe_bounds
from nanny_ops.helper.keyring import Keyring, Verify
from nanny_ops.machine.interface.frame import PROTOCOL, SCRIPT_CAP
from nanny_ops.machine.interface.plan import HookScript, Plan, for_dry_run
from nanny_ops.machine.interface.update_verbs import ConfirmUpdate, EndUpdate, StageUpdate, SwitchUpdate
from nanny_ops.machine.interface.verbs import (
    DrainJob,
    HelperFacts,
    Job,
    KeySignature,
    KeysLearned,
    PruneJob,
    ReadDetails,
    RebootJob,
    RestartJob,
    RollbackJob,
    RunStep,
    ScriptJob,
    UnpinJob,
    VerifySignature,
)
from nanny_ops.machine.trust import (
    carried_baseline,
    check_probe,
    client_check,
    downgrade,
    regression_check,
    release_keys,
    shipped_script,
    signature,
)
from nanny_ops.machine.trust.policy import HOST, INVESTIGATION, MAX_SIGNERS, READINESS, READING, UPDATE, Policy, report
from nanny_ops.machine.trust.policy import load as load_policy
from nanny_ops.patch_scripts.assembled import release_script
from nanny_ops.protocol import drain, release_upgrade, repair_wait, rollback
from nanny_ops.protocol.agents import restart
from nanny_ops.protocol.kept_state import is_kept_state
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import MAX_TIMEOUT, OUTPUT_CAP
from nanny_ops.protocol.pins import MAX_PINS, is_exact, is_pattern
from nanny_ops.protocol.probe import MAX_PROBES
from nanny_ops.protocol.prune import MAX_SNAPSHOTS
from nanny_ops.protocol.prune import MAX_TIMEOUT as LONGEST_PRUNE
from nanny_ops.protocol.reboot import MAX_TIMEOUT as LONGEST_REBOOT
from nanny_ops.protocol.reboot import MIN_TIMEOUT
from nanny_ops.protocol.release import is_version
from nanny_ops.protocol.signature import KEY_SIZE, SIGNATURE_SIZE, SigningKey, decode, release_message, script_message
from nanny_ops.protocol.snapshot import PREFIX
from nanny_ops.protocol.text.plural import counted

#: Valid guest IDs in Proxmox VE.
MIN_VMID, MAX_VMID = 100, 999_999_999
#: Maximum number of arguments, bytes per argument (the kernel's limit), and bytes in total.
MAX_WORDS, MAX_WORD, WORDS_CAP = 2200, 128 * 1024 - 1, 384 * 1024
#: Maximum number of hooks per job.
MAX_HOOKS = 16
#: Maximum length of the reason for a reboot.
MAX_REASON = 1024
#: The line with which a script says that it changes nothing when its first argument is --dry-run.
DRY_RUN_MARK = b"# nanny-ops: dry-run"
_ID, _CLAIM = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}"), re.compile(r"[A-Za-z0-9._-]{0,64}")
_NODE = re.compile(r"[A-Za-z0-9][A-Za-z0-9-]{0,62}")
_SHA256 = re.compile(r"[0-9a-f]{64}")
_SNAPSHOT = re.compile(rf"{PREFIX}[A-Za-z0-9_-]{{1,34}}")


def check_id(job_id: str) -> None:
    """Refuse an ID that is not a plain directory name. Raises VerbRefused."""
    if not _ID.fullmatch(job_id):
        raise _refusal("A job's id has 1 to 128 letters, digits, '_', '-' and '.', and begins with a letter or digit.")


def check_shape(job: Job) -> None:
    """Refuse a malformed job, which only a compromised daemon would send. Raises VerbRefused."""
    check_id(job.job_id)
    if not _CLAIM.fullmatch(job.claim):
        raise _refusal("The claim is malformed.")
    if job.vmid is not None and not MIN_VMID <= job.vmid <= MAX_VMID:
        raise _refusal(f"{job.vmid} is not the ID of a guest.")
    if not job.timeout_seconds >= 1:
        raise _refusal("The time limit is out of bounds.")
    match job:
        case ScriptJob():
            _check_script(job)
        case RebootJob():
            _check_reboot(job)
        case PruneJob():
            _check_prune(job)
        case RestartJob():
            _check_restart(job)
        case RollbackJob():
            _check_rollback(job)
        case UnpinJob():
            _check_unpin(job)


def _check_reboot(job: RebootJob) -> None:
    if not MIN_TIMEOUT <= job.timeout_seconds <= LONGEST_REBOOT or len(job.reason) > MAX_REASON:
        raise _refusal("The time limit or the reason is out of bounds.")
    if job.kernel_trial and job.vmid is not None:
        raise _refusal("Only the kernel of a node gets a trial boot.")


def _check_restart(job: RestartJob) -> None:
    if (problem := restart.unit_problem(job.unit)) or job.timeout_seconds > restart.MAX_TIMEOUT:
        raise _refusal(problem or "The time limit is out of bounds.")


def _check_rollback(job: RollbackJob) -> None:
    if job.timeout_seconds > rollback.MAX_TIMEOUT:
        raise _refusal("The time limit is out of bounds.")
    _check_snapshot(job.snapshot, job.operation_id)
    if is_kept_state(job.snapshot):
        raise _refusal(f"'{job.snapshot}' is a kept state, not the snapshot of a patch.")
    _check_backup_storage(job.backup_storage)


def _check_backup_storage(name: str) -> None:
    if not re.fullmatch(r"[A-Za-z0-9._-]{0,128}", name):
        raise _refusal("The backup's storage is malformed.")


def _check_unpin(job: UnpinJob) -> None:
    if len(job.keep) > MAX_PINS or not all(map(is_exact, job.keep)) or job.timeout_seconds > MAX_TIMEOUT:
        raise _refusal("The pins to keep or the time limit are out of bounds.")
    if job.holds and (len(job.holds) > MAX_PINS or not all(map(is_pattern, job.holds))):
        raise _refusal("The holds to pin are out of bounds.")


def _check_script(job: ScriptJob) -> None:
    if job.timeout_seconds > MAX_TIMEOUT or not 1 <= job.output_cap <= OUTPUT_CAP:
        raise _refusal("The time limit or the output's limit is out of bounds.")
    if len(job.script) > SCRIPT_CAP:
        raise _refusal(f"A script of {len(job.script)} bytes is too large.")
    if hashlib.sha256(job.script).hexdigest() != job.sha256:
        raise _refusal("The script does not match its SHA-256.", Outcome.CHECKSUM_MISMATCH)
    _check_arguments(job.argv)
    if job.dry_run and job.argv[:1] != ["--dry-run"]:
        raise _refusal("The first argument of a dry run must be --dry-run.")
    if _is_release_upgrade(job) and (job.dry_run or job.script != release_script()):
        raise _refusal("A release upgrade has no dry run, and runs only the script that is installed with the agent.")
    if job.plan is not None:
        _check_plan(job.plan, job.dry_run)
    upgrade = job.plan.release_upgrade if job.plan else None
    if upgrade and not 0 <= upgrade.wait_for_repair_seconds <= repair_wait.MAX_SECONDS:
        raise _refusal("The wait for a repair is out of bounds.")


def _is_release_upgrade(job: ScriptJob) -> bool:
    return job.plan is not None and job.plan.release_upgrade is not None


def _check_plan(plan: Plan, dry_run: bool) -> None:
    """Refuse steps that do not fit the job's mode, and hooks and probes out of bounds."""
    _check_mode(plan, dry_run)
    if len(plan.hooks) > MAX_HOOKS or len(plan.probes) > MAX_PROBES:
        raise _refusal("Too many hooks or probes.")
    if not 0 <= plan.bake_seconds <= MAX_TIMEOUT or plan.backup_max_age_hours < 0:
        raise _refusal("The plan's times are out of bounds.")
    _check_backup_storage(plan.backup_storage)
    for hook in plan.hooks:
        if len(hook.script) > SCRIPT_CAP or not 1 <= hook.timeout_seconds <= MAX_TIMEOUT:
            raise _refusal("A hook is too large, or its time limit is out of bounds.")
        if hashlib.sha256(hook.script).hexdigest() != hook.sha256:
            raise _refusal("A hook does not match its SHA-256.", Outcome.CHECKSUM_MISMATCH)
        _check_arguments(hook.argv)
    if any(probe.kind == "command" for probe in plan.probes):
        raise _refusal("Probe commands are unsigned; use a hook instead.")
    if problem := next(filter(None, map(probe_bounds.problem, plan.probes)), ""):
        raise _refusal(problem)


def _check_mode(plan: Plan, dry_run: bool) -> None:
    if dry_run and plan != for_dry_run(plan):
        raise _refusal("A dry run is not rehearsed, has no protection, hooks or bake time, and only probes that read.")
    if plan.verifies and not dry_run:
        raise _refusal("Only a dry run checks an earlier patch.")
    changes_more = plan.downgrade or plan.release_upgrade or plan.rehearse or plan.hooks or plan.protect != "none"
    if plan.undo is not None and changes_more:
        raise _refusal("A task that undoes a patch has no hooks or protection, and installs nothing.")


def _check_arguments(argv: list[str]) -> None:
    sizes = [len(argument.encode()) for argument in argv]
    if len(sizes) > MAX_WORDS or max(sizes, default=0) > MAX_WORD or sum(sizes) > WORDS_CAP:
        raise _refusal("The script's arguments are too long.")
    if any("\0" in argument for argument in argv):
        raise _refusal("The script's arguments contain a NUL character.")


def _refuses_applications(policy: Policy, job: ScriptJob, target: str) -> str:
    """Return why a job may not update the images or run the updaters that it asks for; empty if it may."""
    if job.images and job.images.update and (refusal := policy.refuses_images()):
        return refusal
    if job.updaters is None or not job.updaters.run:
        return ""
    if job.dry_run or job.plan is None or job.plan.undo or _is_release_upgrade(job):
        return "Updaters run only in a patch that changes its guest."
    return policy.refuses_updaters(target)


def _require_dry_run_support(job: ScriptJob) -> None:
    """Refuse a dry run while changes are forbidden, unless the signed script supports it. Raises VerbRefused.

    A script that ignores --dry-run would make changes, and starting a guest is a change too.
    """
    if DRY_RUN_MARK not in job.script.split(b"\n"):
        line = DRY_RUN_MARK.decode()
        raise _refusal(f"The policy allows no changes now, and this script has no line '{line}'.")
    if job.plan is not None and job.plan.start_stopped:
        raise _refusal("The policy allows no changes now, so no guest is started for a dry run.")


def check_update(verb: StageUpdate | SwitchUpdate | ConfirmUpdate | EndUpdate) -> None:
    """Refuse malformed or unbounded values that would be stored with the installed versions. Raises VerbRefused."""
    check_id(verb.order_id)
    if isinstance(verb, StageUpdate | SwitchUpdate):
        if not _CLAIM.fullmatch(verb.claim):
            raise _refusal("The claim is malformed.")
        if not _SHA256.fullmatch(verb.sha256):
            raise _refusal("The release's SHA-256 is malformed.")
    if isinstance(verb, EndUpdate) and verb.failed and not _SHA256.fullmatch(verb.failed):
        raise _refusal("The SHA-256 of the failed release is malformed.")


def check_details(verb: ReadDetails) -> None:
    """Refuse queries that are unbounded, or that would lead to another path of the API. Raises VerbRefused."""
    if len(verb.queries) > verb.max_queries or not 1 <= verb.seconds <= verb.max_seconds:
        raise _refusal("Too many queries, or the time limit is out of bounds.")
    for query in verb.queries:
        if not _NODE.fullmatch(query.node):
            raise _refusal(f"{query.node[:64]!r} is not the name of a node.")
        if query.vmid and not MIN_VMID <= query.vmid <= MAX_VMID:
            raise _refusal(f"{query.vmid} is not the ID of a guest.")


def _check_prune(job: PruneJob) -> None:
    if not 1 <= len(job.snapshots) <= MAX_SNAPSHOTS or job.timeout_seconds > LONGEST_PRUNE:
        raise _refusal("Too many snapshots or none, or the time limit is out of bounds.")
    for snapshot in job.snapshots:
        _check_snapshot(snapshot.name, snapshot.operation_id)


def _check_snapshot(name: str, operation_id: str) -> None:
    if not _SNAPSHOT.fullmatch(name):
        raise _refusal(f"'{name[:64]}' is not a snapshot of nanny-ops.")
    check_id(operation_id)


@dataclass(frozen=True)
class Authorizer:
    """Authorizes requests against the owner's files and the current time."""

    policy_file: Path
    keyring: Keyring
    now: Callable[[], datetime]
    verify: Verify = signature.verify

    def authorize(self, job: Job) -> Job:
        """Return the job, for a script with only its valid signatures. Raises VerbRefused, with an outcome."""
        check_shape(job)
        if isinstance(job, ScriptJob):
            return self._authorize_script(job)
        if isinstance(job, DrainJob):
            return self._authorize_drain(job)
        self._permit(job.kind, HOST if job.vmid is None else str(job.vmid))
        if isinstance(job, RollbackJob):
            self._permit_unsigned(job.kind)
            return downgrade.bounded_pins(job, self.policy())
        if isinstance(job, UnpinJob):
            return downgrade.bounded_pins(job, self.policy())
        if isinstance(job, RebootJob) and job.kernel_trial:  # the daemon's word on the policy does not count
            return replace(job, kernel_trial_refusal=self.policy().refuses_kernel_trials())
        if isinstance(job, PruneJob) and any(item.images for item in job.snapshots) and not self.policy().images:
            return job.without_images()
        return job

    def _permit_unsigned(self, operation: str) -> None:
        """Refuse what only follows from ``patch``, where the control plane cannot sign a patch. Raises VerbRefused."""
        try:
            policy = self.policy()
            if operation in policy.operations:
                return
            origins = {key.origin for key in self.keyring.trusted(policy).values()}
        except SettingsError as error:
            raise _refusal(error.message) from error
        if "control-plane" not in origins:
            raise _refusal(
                f"Nobody signs a {operation}, and this machine trusts no key of the control plane. Its owner can add "
                f'"{operation}" to operations in {self.policy_file}.'
            )

    def _authorize_drain(self, job: DrainJob) -> DrainJob:
        try:
            forbidden = drain.spec_problem(job.spec) or self.policy().refuses_drain(job.spec, self.now())
        except SettingsError as error:
            raise _refusal(error.message) from error
        if forbidden:
            raise _refusal(forbidden)
        if job.spec.action == "pin-kernel":  # as for a downgrade of packages, no signature covers it
            self._permit_unsigned(RollbackJob.kind)
        return job

    def _authorize_script(self, job: ScriptJob) -> ScriptJob:
        try:
            policy = self.policy()
            keys = self.keyring.trusted(policy)
        except SettingsError as error:
            raise _refusal(error.message) from error
        self._permit_script(job, policy)
        if job.plan and job.plan.downgrade and job.plan.downgrade.packages:  # no signature of a script covers that
            self._permit_unsigned(RollbackJob.kind)
        job = carried_baseline.bounded(job, policy, self.now())
        job = client_check.bounded(job, policy, self.now())
        job = regression_check.bounded(job, policy)
        job = downgrade.bounded(job, policy)
        trusted, threshold = {key.public_key for key in keys.values()}, policy.threshold
        hooks = job.plan.hooks if job.plan else []
        signed = [
            replace(hook, signatures=self._signed(hook, trusted, threshold), threshold=threshold) for hook in hooks
        ]
        plan = replace(job.plan, hooks=signed) if job.plan else None
        if plan is not None and not policy.bind_snapshots:
            plan = replace(plan, bind_snapshots=False)
        if _is_release_upgrade(job) or shipped_script.needs_no_signature(policy, job.sha256, keys.values()):
            return replace(job, signatures=[], threshold=0, plan=plan)
        return replace(job, signatures=self._signed(job, trusted, threshold), threshold=threshold, plan=plan)

    def _permit_script(self, job: ScriptJob, policy: Policy) -> None:
        """Check that the policy allows a job's script, its arguments and its steps now. Raises VerbRefused."""
        target, mode = HOST if job.vmid is None else str(job.vmid), "dry-run" if job.dry_run else "apply"
        scripts: list[ScriptJob | HookScript] = [*job.plan.hooks] if job.plan else []
        if _is_release_upgrade(job):  # its script is part of the agent, so nobody lists or signs it
            self._permit(release_upgrade.OPERATION, target)
        else:
            scripts.insert(0, job)
        forbidden = shipped_script.refusal(policy, job) or downgrade.refusal(policy, job)
        if forbidden := forbidden or check_probe.refusal(policy, job):
            raise _refusal(forbidden)
        for script in scripts:
            if forbidden := policy.refuses(mode=mode, target=target, sha256=script.sha256):
                raise _refusal(forbidden)
        if job.plan is not None and job.plan.rehearse and (forbidden := policy.refuses_rehearsals()):
            raise _refusal(forbidden)
        if refusal := policy.refuses_time(self.now(), dry_run=job.dry_run):
            raise _refusal(refusal)
        if refusal := _refuses_applications(policy, job, target):
            raise _refusal(refusal)
        if job.dry_run and (policy.refuses(mode="apply", target=target, sha256=job.sha256) or self._is_closed(policy)):
            _require_dry_run_support(job)

    def _is_closed(self, policy: Policy) -> bool:
        return bool(policy.refuses_time(self.now(), dry_run=False))

    def authorize_release(self, order: StageUpdate) -> StageUpdate:
        """Return the order with only its valid signatures. Raises VerbRefused, with the order's outcome."""
        check_update(order)
        try:
            policy = self.policy()
            keys = self.keyring.trusted(policy)
        except SettingsError as error:
            raise _refusal(error.message) from error
        refusal = policy.refuses_operation(UPDATE, HOST) or policy.refuses_time(self.now(), dry_run=False)
        if refusal := refusal or release_keys.refusal(keys, policy):
            raise _refusal(refusal)
        trusted = {key.public_key for key in release_keys.for_releases(keys, policy).values()}
        if not is_version(order.version) or not order.path.startswith("/") or "\0" in order.path:
            raise _refusal("The release's version or file is malformed.")
        message = partial(release_message, order.release_id, order.sha256)
        valid = self._valid_signatures(order.signatures, message, trusted, policy.threshold)
        return replace(order, signatures=valid, threshold=policy.threshold)

    def permit_switch(self, verb: SwitchUpdate) -> None:
        """Refuse a version, installed or not, that the policy does not allow to start now. Raises VerbRefused."""
        check_update(verb)
        self._permit(UPDATE, HOST)

    def _permit(self, operation: str, target: str) -> None:
        """Check that the policy allows this on the target now. Raises VerbRefused."""
        try:
            policy = self.policy()
        except SettingsError as error:
            raise _refusal(error.message) from error
        forbidden = policy.refuses_operation(operation, target)
        if forbidden := forbidden or policy.refuses_time(self.now(), dry_run=operation == READINESS):
            raise _refusal(forbidden)

    def policy(self) -> Policy:
        """Return the owner's current policy; without a file, only read-only work is allowed. Raises SettingsError."""
        if not self.policy_file.exists():
            return READING
        file_ownership.check_path(self.policy_file)
        return load_policy(str(self.policy_file))

    def authorize_step(self, request: RunStep) -> RunStep:
        """Return the request with the policy's limits; commands are parsed where they run. Raises VerbRefused."""
        kind, vmid = request.scope.type, request.scope.vmid
        if not (vmid is None if kind == "node" else MIN_VMID <= (vmid or 0) <= MAX_VMID):
            raise _refusal(f"{vmid} is not the ID of a {kind}.")
        try:
            policy = self.policy()
        except SettingsError as error:
            raise _refusal(error.message) from error
        if forbidden := policy.refuses_operation(INVESTIGATION, request.target):
            raise _refusal(forbidden)
        allowed = report(policy, "")
        return replace(request, targets=allowed.targets, commands=allowed.commands, folders=tuple(allowed.folders))

    def describe(self) -> HelperFacts:
        """Return the policy and keys in effect, and the reason if no job could start."""
        policy, keys, problem = None, list[str](), ""
        try:
            policy = self.policy()
            keys = sorted(self.keyring.trusted(policy))
            if len(keys) < policy.threshold:
                problem = (
                    f"{counted(len(keys), 'key is', 'keys are')} trusted, but the policy requires {policy.threshold}."
                )
        except (SettingsError, VerbRefused) as error:
            problem = error.message
        path = str(self.policy_file) if self.policy_file.exists() else ""
        return HelperFacts(
            version=nanny_ops.__version__,
            protocol=PROTOCOL,
            keys=keys,
            keys_from=self.keyring.source,
            policy=None if policy is None else report(policy, path),
            problem=problem,
        )

    def learn(self, offered: Sequence[SigningKey]) -> KeysLearned:
        """Accept new keys that trusted keys endorse. Raises VerbRefused, MachineError."""
        try:
            return KeysLearned(keys=sorted(self.keyring.learn(offered, self.policy())))
        except SettingsError as error:
            raise _refusal(error.message) from error

    def _signed(self, job: ScriptJob | HookScript, trusted: Collection[str], threshold: int) -> list[KeySignature]:
        return self._valid_signatures(
            job.signatures, partial(script_message, job.script_id, job.sha256), trusted, threshold
        )

    def _valid_signatures(
        self, signatures: list[KeySignature], text: Callable[[], bytes], trusted: Collection[str], threshold: int
    ) -> list[KeySignature]:
        valid, bad = dict[str, KeySignature](), False
        offered = [item for item in signatures[: 2 * MAX_SIGNERS] if item.public_key in trusted]
        try:
            message = text()
            for item in offered:
                if len(valid) >= threshold or item.public_key in valid:
                    continue
                if self._is_valid(item, message):
                    valid[item.public_key] = item
                else:
                    bad = True
        except (MachineError, ValidationFailed) as error:
            raise _refusal(f"{error.message} It was not run.", Outcome.SIGNATURE_UNCHECKED) from error
        if len(valid) < threshold:
            outcome = Outcome.SIGNATURE_INVALID if bad else Outcome.SIGNATURE_MISSING
            raise _refusal(f"This is signed by {len(valid)} of {counted(threshold, 'key')} that root trusts.", outcome)
        return list(valid.values())

    def _is_valid(self, signature: KeySignature, message: bytes) -> bool:
        key = decode(signature.public_key, KEY_SIZE, "public_key")
        raw_signature = decode(signature.signature, SIGNATURE_SIZE, "signature")
        return self.verify(VerifySignature(public_key=key, message=message, signature=raw_signature)).valid


def _refusal(message: str, outcome: Outcome = Outcome.REFUSED) -> VerbRefused:
    return VerbRefused(message, outcome=outcome.value)
