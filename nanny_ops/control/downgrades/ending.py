"""The sentences with which a named downgrade ends. A search uses some of them too."""

from collections.abc import Sequence

from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import downgrade_effect, downgrade_offer, downgrade_story
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import StaleService

HELD = "A downgraded version is held back until there is a newer one."
REBOOT = "A reboot is required; until then some programs may run the newer version."


def sources(updates: Sequence[RecentUpdate]) -> str:
    """Return the names of some updates."""
    return join_names(dict.fromkeys(one.source for one in updates))


def older_versions(updates: Sequence[RecentUpdate]) -> str:
    """Return a sentence on the versions to which some updates were downgraded."""
    older = join_names(f"{one.source} to {short(own.old_version)}" for one in updates for own in one.packages[:1])
    return f"Downgraded {older}."


def summary(progress: Progress, outcome: Outcome, result: str) -> str:
    """Return a result with the versions that the target has now."""
    lines = [result]
    if progress.downgraded:
        lines = [older_versions(progress.downgraded), result, HELD]
    elif not progress.has_changed and outcome is not Outcome.REFUSED:  # a refusal says so itself
        lines.append("No package was changed.")
    if progress.needs_reboot and progress.downgraded:
        lines.append(REBOOT)
    return " ".join(lines)


def unseen(machine: Machine, progress: Progress) -> str:
    """Return the result for a target on which checks have seen no fault for which an update is suspected."""
    if not progress.downgraded:
        return "None of these updates is installed."
    again = downgrade_offer.reinstall_command(machine.named, progress.downgraded, is_excluded=machine.is_excluded)
    return f"No check can tell whether that has helped, so test it yourself. To undo the downgrade, run '{again}'."


def not_in_effect(machine: Machine, services: Sequence[StaleService]) -> str:
    """Return the result of a downgrade that waits for the restart of some services."""
    running = downgrade_effect.still_run([one.name for one in services])
    step = downgrade_effect.restart_step(services, machine.place[1], machine.named)
    return f"The downgrade is not yet in effect: {running}. {step}"


def until_reboot(machine: Machine, progress: Progress) -> str:
    """Return a sentence on the services with the newer version that the downgrade does not wait for, if any."""
    if others := [name for name in progress.not_restarted if name not in progress.waits_for]:
        return f"Until a restart or 'nanny-ops reboot {machine.named}', {downgrade_effect.still_run(others)}."
    return ""


def not_known(check: StoredOrder, unread_probe: str) -> str:
    """Return why a check has shown neither the symptom nor its end."""
    start = "Whether the symptom has ended is not known yet"
    if unread_probe:
        return f"{start}: {unread_probe}"
    if check.outcome in (*GOOD, Outcome.PARTIAL):
        return f"{start}: the check has seen neither a failure nor a success since. Use the function that failed."
    return f"{start}: the check has no result. {check.reason}".strip()


def how_to_undo(machine: Machine, updates: Sequence[RecentUpdate]) -> str:
    """Return the offer to install the updates again whose downgrade no check could judge; empty without any."""
    if not updates:
        return ""
    again = downgrade_offer.reinstall_command(machine.named, updates, is_excluded=machine.is_excluded)
    is_fix = any(package.security for one in updates for package in one.packages)
    return f"If the downgrade has not helped, '{again}' installs the {'security fix' if is_fix else 'update'} again."


def ended(machine: Machine, progress: Progress) -> str:
    """Return the result once no symptom is left."""
    if not progress.guilty:
        return "The check shows no symptom."
    return f"The symptom has ended. {earlier_downgrades(machine, progress)}".strip()


def earlier_downgrades(machine: Machine, progress: Progress) -> str:
    """Return the sentences on other downgrades, which may be needless or may have ended another fault."""
    lines: list[str] = []
    own = {one.source for one in progress.downgraded}
    for update in machine.downgraded:
        if update.source not in own and downgrade_offer.is_plain_name(update.source):
            lines += [f"The earlier downgrade of {update.source} is still in place.", how_to_undo(machine, [update])]
    return " ".join(lines)


def stays(machine: Machine, progress: Progress) -> str:
    """Return the result of a downgrade by name that has not ended all symptoms."""
    lines = ["One symptom has ended, but another one stays." if progress.guilty else "The symptom stays."]
    if progress.on_trial:
        lines.append(downgrade_story.reinstall_step(machine.named, progress.on_trial, is_excluded=machine.is_excluded))
    if machine.updates:
        lines.append(f"'{downgrade_offer.command(machine.named)}' lists the other updates.")
    return " ".join(lines)


def failure(patch: StoredOrder, subject: str) -> str:
    """Return how a patch has failed; ``subject`` says what it was to do."""
    end = "has made the guest worse, and was rolled back" if patch.outcome == Outcome.ROLLED_BACK else "did not succeed"
    return " ".join(filter(None, [f"{subject} {end}.", patch.reason, f"See 'nanny-ops patch show {patch.id}'."]))
