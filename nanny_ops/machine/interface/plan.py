"""The steps around a job's script: protection of the target, hooks and probes."""

from dataclasses import dataclass, field, fields
from typing import Literal

from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.patch_order import DECLARED
from nanny_ops.protocol.probe import STATELESS, Probe
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.remedies import Undo

Protect = Literal["none", "prefer-snapshot", "require-snapshot", "require-backup"]
Rollback = Literal["auto", "never"]
Stage = Literal["pre", "post"]
OnFailure = Literal["must-succeed", "ignore", "always"]


@dataclass(frozen=True, kw_only=True)
class KeySignature:
    """A trusted key and its signature of a script, both in base64."""

    public_key: str
    signature: str


@dataclass(frozen=True, kw_only=True)
class HookScript:
    """One verified script that runs in the target before or after the job's own; the same rules hold for it.

    ``always`` runs a post hook whatever the job's outcome and ignores its failure; a failed ``must-succeed`` pre hook
    ends the job before its script.
    """

    stage: Stage
    script_id: str
    script: bytes
    sha256: str
    argv: list[str] = field(default_factory=list)
    timeout_seconds: int = 300
    on_failure: OnFailure = "must-succeed"
    signatures: list[KeySignature] = field(default_factory=list)
    threshold: int = 0


@dataclass(frozen=True, kw_only=True)
class CarriedBaseline:
    """A guest's state before a patch on another node, and what the policy lets a check do on its word."""

    packed: str
    #: Whether a service that is down may be started once, and whether its log may be saved as evidence.
    may_start: bool = False
    may_read_logs: bool = False


@dataclass(frozen=True, kw_only=True)
class RegressionPlan:
    """A regression check, as in ``RegressionOrder``, and what the policy lets it do."""

    alone: bool = False
    patch_id: str = ""
    #: The packed state before that patch, for a node that has not run it.
    carried: str = ""
    is_allowed: bool = False
    #: Whether logs may be read on the word of a carried state.
    may_read_logs: bool = False
    tested: list[str] = field(default_factory=list)
    accepted: list[str] = field(default_factory=list)
    server_work: list[tuple[int, int]] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class PinPlan:
    """The held versions of an order, as ``name=version``, and whether the policy lets the target get new pins."""

    held: list[str] = field(default_factory=list)
    may_add: bool = False


@dataclass(frozen=True, kw_only=True)
class Plan:
    """The extra steps of a job; by default there are none."""

    protect: Protect = "none"
    #: Maximum age in hours of a backup that makes a new one unnecessary; 0 always makes one.
    backup_max_age_hours: int = 24
    #: Storage for a backup on demand; empty means that none is made.
    backup_storage: str = ""
    #: Leave that backup unmarked and unprotected, so that no job takes it for one to remove.
    keep_backups: bool = False
    #: Whether a snapshot may leave out bind mounts. The node's policy says that, and no order.
    bind_snapshots: bool = False
    rollback: Rollback = "auto"
    #: The storages that the guest serves. The job waits for backups to them, trusts none there, and does not roll back.
    served_storages: list[str] = field(default_factory=list)
    #: Whether the health check takes a lost function for broken, and not for degraded.
    undo_losses: bool = False
    #: Whether the script saves the packages that it replaces; without them, the job downgrades nothing.
    save_packages: bool = False
    #: Whether an earlier task of the same run has rolled the guest back, which no run does twice.
    was_rolled_back: bool = False
    #: Makes the job apply the remedies to an earlier patch, and install no update.
    undo: Undo | None = None
    #: Whether the script treats a release that replaces packages as a whole.
    replace_packages: bool = False
    #: Makes the job a downgrade of these recent updates.
    downgrade: Downgrade | None = None
    #: Start a stopped guest for the job, and stop it again after it.
    start_stopped: bool = False
    #: Seconds to wait after the script before the target is probed.
    bake_seconds: int = 0
    hooks: list[HookScript] = field(default_factory=list)
    probes: list[Probe] = field(default_factory=list)
    #: Run the probes in a dry run too, if none of them can change anything.
    dry_run_probes: bool = False
    #: Of a dry run: the patch with whose state before it the probe ``services`` compares.
    verifies: str = ""
    #: With that or ``undo``: the state before that patch, if the control plane has it, and whether it was rolled back.
    carried: CarriedBaseline | None = None
    after_rollback: bool = False
    #: Whether that check may restart the services of a lost function, as far as the patch itself was allowed to.
    may_remedy: bool = False
    #: The rule by which a reboot and a further watch follow this job, which then need not see services stay up.
    reboot: Literal["never", "if-required", "always"] = "never"
    #: Retention of this guest's nanny-ops snapshots after a successful job: maximum count, and maximum age in hours.
    keep_snapshots: int = 1
    keep_snapshot_hours: int = 72
    #: The snapshots and backups that stay whatever those limits say, by the names of their records.
    needed_copies: list[str] = field(default_factory=list)
    #: Seconds without output after which a running script is reported as stalled; 0 never.
    stall_seconds: int = 900
    #: Makes the job a release upgrade; its script is then the agent's own.
    release_upgrade: ReleaseUpgrade | None = None
    #: Try the script on a clone of the container first.
    rehearse: bool = False


#: The declared options that a plan takes from its order. The helper gets none that has no field above.
FROM_ORDER = tuple(step.name for step in fields(Plan) if step.name in DECLARED)


def for_dry_run(plan: Plan) -> Plan:
    """Return what a dry run may have of a plan. The daemon sends that, and the helper refuses any other.

    A field that is not named here gets its default. Daemons of earlier releases send the settings of backups,
    rollbacks, reboots and retention with a dry run too, so those stay; none acts without protection or a change.
    """
    kinds = STATELESS | {"services"} if plan.verifies else STATELESS
    return Plan(
        start_stopped=plan.start_stopped,
        probes=[probe for probe in plan.probes if plan.dry_run_probes and probe.kind in kinds],
        dry_run_probes=plan.dry_run_probes,
        verifies=plan.verifies,
        carried=plan.carried,
        after_rollback=plan.after_rollback,
        may_remedy=plan.may_remedy,
        stall_seconds=plan.stall_seconds,
        backup_max_age_hours=plan.backup_max_age_hours,
        backup_storage=plan.backup_storage,
        keep_backups=plan.keep_backups,
        rollback=plan.rollback,
        undo_losses=plan.undo_losses,
        replace_packages=plan.replace_packages,
        reboot=plan.reboot,
        keep_snapshots=plan.keep_snapshots,
        keep_snapshot_hours=plan.keep_snapshot_hours,
    )
