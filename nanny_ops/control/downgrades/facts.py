"""The facts that the result of a named downgrade and the result of a search have in common."""

from collections.abc import Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.failure_details import downgrade_offer, patch_details
from nanny_ops.control.failures.interface import MAX_NAMED_SERVICES, still_running_clause
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol import record_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.downgrade_run import NAMED_CVES
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import first_of

UNCHANGED = "no package was changed"
DATA_KEPT = "nothing was rolled back"


def as_reason(record: ResultRecord) -> str:
    """Return a result as the sentences of the field ``reason``."""
    lines = [record.headline, *record_text.labelled(record)]
    return " ".join(line if line.endswith((".", "?", "!")) else f"{line}." for line in lines if line)


def sources(updates: Sequence[RecentUpdate]) -> str:
    """Return the names of some updates."""
    return join_names(dict.fromkeys(one.source for one in updates))


def versions(updates: Sequence[RecentUpdate]) -> str:
    """Return some updates with their newer versions."""
    return join_names(f"{one.source} {short(own.version)}".strip() for one in updates for own in one.packages[:1])


def failures(progress: Progress, keys: Sequence[str], prefix: str = "") -> list[str]:
    """Return the descriptions that some failures had at the start."""
    texts = (progress.descriptions.get(key, "") for key in keys)
    return [prefix + line.removesuffix(".") for text in texts for line in text.splitlines()]


def of_downgraded(progress: Progress, updates: Sequence[RecentUpdate]) -> ResultRecord:
    """Return the older versions of some updates, their holds, and the security updates that are missing."""
    if not updates:
        return ResultRecord()
    changes = (
        f"{one.source} from {short(own.version) or 'not installed'} to {short(own.old_version) or 'not installed'}"
        for one in updates
        for own in one.packages[:1]
    )
    return result_record.of(
        downgraded=join_names(changes),
        held=[
            f"{versions(updates)}, until a newer version is available",
            *missing_fixes(progress, updates, "until a newer version is released"),
        ],
    )


def missing_fixes(progress: Progress, updates: Sequence[RecentUpdate], until: str) -> list[str]:
    """Return a value for each downgraded update that is a security update, or may be one."""
    return [_missing_fix(one, progress.cves.get(one.source, []), until) for one in updates]


def of_restarts(machine: Machine, progress: Progress) -> ResultRecord:
    """Return the restarted services, and the programs that run the newer version until a reboot."""
    record = result_record.of(restarted=first_of(progress.restarted, MAX_NAMED_SERVICES))
    reboot = Advice.of("run ", Action.REBOOT(machine.named), " when convenient")
    if others := [name for name in progress.not_restarted if name not in progress.waits_for]:
        record = record.adding(note=f"{still_running_clause(others)} until a restart", action=reboot)
    if progress.needs_reboot:
        record = record.adding(note="some programs may run the newer version until a reboot", action=reboot)
    return record


def of_earlier_downgrades(machine: Machine, progress: Progress) -> ResultRecord:
    """Return the other downgrades of a target, which may be unnecessary or may have fixed another failure."""
    own = {one.source for one in progress.downgraded}
    others = [one for one in machine.downgraded if one.source not in own and downgrade_offer.is_plain_name(one.source)]
    return result_record.of(
        note=[f"the earlier downgrade of {one.source} is still in place" for one in others],
        action=[Advice.of(f"if the downgrade of {one.source} is not needed, ", undo(machine, [one])) for one in others],
    )


def of_failed_patch(tx: Tx, patch: StoredOrder, subject: str) -> ResultRecord:
    """Return how a patch of a downgrade failed, with the data that its rollback discarded."""
    told = patch_details.of(tx, patch, patch_verdict.of(patch)).as_record().only("failure", "log", "data_loss")
    why = "" if told.values("failure") or not patch.reason else f": {patch.reason}"
    details = Advice.of("for details, run ", Action.SHOW_PATCH(patch.id))
    return result_record.merged(result_record.of(failure=f"{subject} failed{why}", action=details), told).replacing("")


def undo(machine: Machine, updates: Sequence[RecentUpdate]) -> Advice:
    """Return the instruction that installs downgraded updates again."""
    again = downgrade_offer.reinstall_action(machine.named, updates, is_excluded=machine.is_excluded)
    return Advice.of("reinstall the update and end its hold with ", again)


def _missing_fix(update: RecentUpdate, cves: Sequence[str], until: str) -> str:
    ratings = {one.security for one in update.packages}
    if cves or True in ratings:
        fixed = f", which fixes {first_of(cves, NAMED_CVES)}" if cves else ""
        return f"{until}, the system lacks the security update {versions([update])}{fixed}"
    return f"{versions([update])} may be a security update; its repository does not say" if None in ratings else ""
