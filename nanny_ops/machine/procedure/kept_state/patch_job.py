"""What the steps of a patch job ask about the state of their guest, and how they keep it before a downgrade."""

from contextlib import suppress
from dataclasses import dataclass

from nanny_ops.errors import ProxmoxError, StateNotKept
from nanny_ops.machine.procedure import protection_check
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.kept_state import keeping, method, sharing
from nanny_ops.machine.procedure.kept_state.keeping import Keeper
from nanny_ops.machine.procedure.kept_state.method import Site
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.machine.proxmox.pmxcfs import Pmxcfs
from nanny_ops.protocol.kept_state import KeptState, is_kept_state
from nanny_ops.protocol.operation import Outcome


@dataclass(frozen=True, kw_only=True)
class Obstacles:
    """Sentences on what stands in the way of a rollback; each is empty if nothing does."""

    #: Who else uses a volume of the job's snapshot.
    shared_volume: str = ""
    #: Why the state cannot be kept before a rollback.
    not_kept: str = ""


def obstacles(context: JobContext) -> Obstacles:
    """Return what is known to be in the way, without changing anything.

    What cannot be read now is no obstacle yet: a rollback waits for the API, and checks again before it acts.
    """
    if (pve := context.pve) is None:
        return Obstacles(not_kept=f"The guest's current state cannot be kept. {context.no_pve}".strip())
    shared = ""
    with suppress(ProxmoxError, StepFailed):
        if name := _own_snapshot(context):
            shared = sharing.find(pve, context.root, Pmxcfs(context.pmxcfs), name).description
        try:
            method.choose(_site(context, pve))
        except StateNotKept as error:
            return Obstacles(shared_volume=shared, not_kept=error.message)
    return Obstacles(shared_volume=shared)


def keep_before_downgrade(context: JobContext, *, may_back_up: bool = True) -> KeptState:
    """Keep the state of the running guest, once for each job; a rollback remains possible. Raises StepFailed."""
    if earlier := [state for state in context.journal.facts.kept_states if state.before == "downgrade"]:
        return earlier[0]
    if (pve := context.pve) is None:
        raise StepFailed(Outcome.UNPROTECTED, obstacles(context).not_kept)
    try:
        site = _site(context, pve)
        plan = method.choose_before_downgrade(site)
        if plan.method == "snapshot":
            protection_check.before_snapshot(context, pve)
        elif plan.method == "backup" and not may_back_up:
            raise StepFailed(Outcome.UNPROTECTED, "The guest's current state was not kept, since that needs a backup.")
        elif plan.method == "backup":
            protection_check.before_backup(context, pve)
        jobs_dir, now = context.directory.parent, context.now().timestamp()
        keeper = Keeper(site=site, journal=context.journal, jobs_dir=jobs_dir, job_id=context.job.job_id, now=now)
        return keeping.keep(keeper, plan, "downgrade")
    except ProxmoxError as error:
        lead = "" if isinstance(error, StateNotKept) else "The guest's current state could not be kept. "
        raise StepFailed(Outcome.UNPROTECTED, f"{lead}{error.message}") from error


def _own_snapshot(context: JobContext) -> str:
    protection = context.journal.facts.protection
    return protection.name if protection is not None and protection.kind == "snapshot" else ""


def _site(context: JobContext, pve: PveGuest) -> Site:
    """Return the guest; a job without a snapshot spares the rollback to the newest one of an earlier job."""
    base = _own_snapshot(context)
    if not base:
        listed = snapshot.list_snapshots(pve.api, pve.find())
        base = next(
            (one.name for one in reversed(listed) if one.own and not one.state and not is_kept_state(one.name)), ""
        )
    plan = context.plan
    return Site(
        pve=pve, root=context.root, base=base, backup_storage=plan.backup_storage, may_skip_mounts=plan.bind_snapshots
    )
