"""How a patch or a release upgrade has ended, in a few lines; ``patch show`` has all fields."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import asdict, dataclass

from nanny_ops.cli.operator.patching.patch_view import advice, why_left
from nanny_ops.cli.terminal.table import print_lines, shortened, show
from nanny_ops.protocol.logic.waiting_updates import needing_removal, removal_command
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch import PackageChange, PatchOperation
from nanny_ops.protocol.patch_report import (
    AUTOMATIC_UPDATES,
    LEFT_FOR_NODE,
    NOT_CHECKED,
    OTHER_RELEASE,
    REPLACEMENT_LEFT,
    REPOSITORY_MISSING,
    PatchReport,
)
from nanny_ops.protocol.text.plural import at_least, counted, first_of
from nanny_ops.protocol.updater import UNKNOWN_KIND, Updater, is_same_version
from nanny_ops.protocol.verdict import DOWN, TargetVerdict

#: Packages, services and files that a line names.
NAMED = 8
PENDING_COLUMNS = {"package": "name", "from": "old_version", "to": "version", "security": "security"}
#: The words for an outcome, where its name alone would mislead.
_FAILURES: dict[str, str] = {
    Outcome.REHEARSAL_FAILED: "the rehearsal failed",
    Outcome.UNPROTECTED: "no snapshot or backup could be made",
    Outcome.PARTIAL: "partly done",
    Outcome.UNKNOWN: "the result is unknown",
}
_LATER_STEPS = {"reboot": "its reboot", "probe": "the check afterwards"}
_BUT = {"degraded": ", but degraded", "unknown": ", but its health is unknown", "failed": ", but only in part"}


@dataclass(frozen=True, kw_only=True)
class Ending:
    """The end of one target. Outcome and verdict also cover what followed its patch, such as a reboot."""

    label: str
    #: An outcome, or else words such as ``skipped``.
    outcome: str
    reason: str
    verdict: TargetVerdict | None
    order: PatchOperation | None
    #: The last step that a rollout has taken: patch, reboot or probe.
    step: str = "patch"
    rebooted: bool = False
    #: The suspects that a dry run lists, and that the patch would leave.
    held_back: Collection[str] = ()


def of_order(label: str, order: PatchOperation) -> Ending:
    """Return the end of an order that is not part of a rollout."""
    outcome = order.outcome or order.status
    return Ending(label=label, outcome=outcome, reason=order.reason, verdict=order.verdict, order=order)


def show_ending(ending: Ending) -> None:
    """Print the result in one line, and below it what is peculiar to this patch and what to do next."""
    order, details = ending.order, list(_causes(ending))
    is_installed = order is not None and order.mode == "apply" and order.outcome in {*GOOD, Outcome.PARTIAL}
    if order is not None and is_installed and ending.outcome != Outcome.ROLLED_BACK:
        details += _changes(order)
    if order is not None and order.report is not None and order.outcome in GOOD:
        details += _left(order.report, ending.verdict)
        details += _removals(order, order.report)
    if order is not None and ending.outcome != Outcome.ROLLED_BACK:
        details += _cautions(order, details)
        details += _applications_left(order)
    if order is not None and order.pinned_fixes:
        details.append(order.pinned_fixes)
    print_lines([f"{ending.label}: {_headline(ending)}."])
    print_lines(details, indent=2)
    if order is not None and order.mode != "apply":
        _show_pending(order, ending.held_back)
    if order is not None and ending.outcome in GOOD and _has_untried_images(order):
        print_lines(["'nanny-ops image list' shows which images have updates."])
    print_lines(_next_steps(ending))


def _headline(ending: Ending) -> str:
    order, verdict = ending.order, ending.verdict
    if ending.outcome == Outcome.ROLLED_BACK:
        return "rolled back"
    words = ending.outcome.replace("_", " ")
    if order is not None and ending.step in _LATER_STEPS and ending.outcome in set(Outcome) - set(GOOD):
        return f"{_done(order)}, but {_LATER_STEPS[ending.step]} failed ({words})"
    if order is None or ending.outcome not in GOOD:
        is_untouched = verdict is not None and verdict.changed is False
        return _FAILURES.get(ending.outcome, words) + ("; nothing was changed" if is_untouched else "")
    done = _done(order)
    if order.mode != "apply" and order.package_list:
        if held := sum(package.name in ending.held_back for package in order.package_list):
            done += f", {held} held back"
        if order.report is not None and order.report.left:
            done += f"; {counted(len(order.report.left), 'more is', 'more are')} left"
    if ending.rebooted:
        done += " and rebooted" if order.outcome == Outcome.OK else "; rebooted"
    if verdict and verdict.has_lasting_loss:
        return f"{done}, but it needs repair"
    return done + (_BUT.get(verdict.level, "") if verdict else "")


def _done(order: PatchOperation) -> str:
    packages = order.package_list or []
    if order.release_upgrade is not None:
        verb = "upgraded to" if order.outcome == Outcome.OK else "already runs"
        return f"{verb} Debian {order.release_upgrade.to}"
    if order.report is not None and (failure := order.report.describe_failed_updates()):
        return f"{failure}; the rest was patched" if order.outcome == Outcome.OK else failure
    nothing = "no package has an update" if _has_more_than_packages(order) else "nothing to update"
    if order.report is not None and order.report.cautions_of(OTHER_RELEASE):
        nothing = "no update was found for the installed release"
    elif order.report is not None and order.report.cautions_of(REPOSITORY_MISSING):
        nothing = "no update in the repositories that it has"
    elif order.report is not None and any(map(order.report.cautions_of, (LEFT_FOR_NODE, REPLACEMENT_LEFT))):
        nothing = "no update can be installed"
    elif order.report is not None and _has_held_update(order.report):
        nothing = "no update but what is held"
    if order.mode == "apply":
        return "patched" if order.outcome == Outcome.OK else nothing
    if not packages:
        return nothing
    security = sum(bool(package.security) for package in packages)
    unrated = sum(package.security is None for package in packages)
    fixes = f", {at_least(security, unrated)} for security" if security else ""
    return f"{counted(len(packages), 'update')} pending{fixes}"


def _has_held_update(report: PatchReport) -> bool:
    has_package = any(package.why in ("exception", "held", "pinned") for package in report.left)
    return has_package or any(image.why == "suspect" for image in report.images)


def _has_more_than_packages(order: PatchOperation) -> bool:
    """Return whether the guest may have updates of images or applications that this order has not installed."""
    report = order.report or PatchReport()
    if report.cautions_of(NOT_CHECKED):
        return True
    current = {item.name for item in report.updater_results if item.why in ("current", "only_packages")}
    return _has_untried_images(order) or any(item.name not in current for item in report.updaters or ())


def _with_versions(updater: Updater) -> str:
    label = f"{updater.name} {updater.version}".rstrip()
    if updater.newest and not is_same_version(updater.version, updater.newest):
        return f"{label} (newest: {updater.newest})"
    return label


def _applications_left(order: PatchOperation) -> list[str]:
    """Return a line for each application with a warning, or that was left without a word in the verdict."""
    report = order.report or PatchReport()
    if report.updater_results:
        quiet = [item for item in report.updater_results if item.warning or (item.why and not item.needs_attention)]
        return [item.describe(rolled_back=False) for item in quiet]
    if order.verdict and order.verdict.reason("application_not_updated"):
        return []
    if order.run_updaters and report.updaters == []:
        return ["The guest has no updater."]
    problems = [item.problem for item in report.updaters or () if item.problem]
    others = [item for item in report.updaters or () if item.kind != UNKNOWN_KIND and not item.package]
    labels = [_with_versions(item) for item in others]
    how = "A patch with --updaters runs its updater."
    if order.run_updaters:
        how = "Its updater was not started." if order.mode == "apply" else "A dry run starts no updater."
    return [f"Not a package: {first_of(labels, NAMED)}. {how}", *problems] if labels else problems


def _has_untried_images(order: PatchOperation) -> bool:
    """Return whether the guest has containers whose images this order was not to update, as in every dry run."""
    report = order.report
    if report is None or report.applications is None or report.images:
        return False
    return bool(report.applications.projects or report.applications.problem)


def _causes(ending: Ending) -> list[str]:
    """Return the lines of the verdict, without the sentence that the headline has said."""
    verdict = ending.verdict
    if verdict is None or not verdict.reasons:
        return [] if ending.outcome in GOOD else [ending.reason]
    first, lines = verdict.reasons[0], verdict.lines()
    if first.code != ending.outcome:
        return lines
    if verdict.breakage is not None and first.code != Outcome.ROLLBACK_FAILED:
        return lines[1:]
    return [first.detail or first.entry.sentence, *lines[1:]]


def _changes(order: PatchOperation) -> Iterator[str]:
    packages, report = order.package_list or [], order.report or PatchReport()
    if order.release_upgrade is None:
        yield from _package_lines(packages)
    elif packages:
        yield f"{counted(len(packages), 'package was', 'packages were')} changed."
        yield from report.notes  # what else was done to the guest
    if report.rehearsal is not None and report.rehearsal.result == "passed":
        yield report.rehearsal.summary()
    named = {
        "Repaired": report.repaired(),
        "Updated": order.updated_applications,
        "New images": sorted({item.headline() for item in report.images if not item.why}),
        "Release notes": sorted({item.link for item in report.images if item.link and not item.why}),
        "Restarted": report.restarted,
        "Only seen running, not asked": report.watch.unasked_applications if report.watch else [],
        "Since the patch": report.changed_services(lost=False),
        "New configuration files to merge": [] if order.release_upgrade else report.conffiles,
    }
    yield from (f"{label}: {first_of(names, NAMED)}" for label, names in named.items() if names)


def _package_lines(packages: Sequence[PackageChange]) -> list[str]:
    removed = [package.name for package in packages if package.action == "remove"]
    security = [package.name for package in packages if package.action != "remove" and package.security]
    others = [package.name for package in packages if package.action != "remove" and not package.security]
    groups = {"security fix": security, "other update" if security else "update": others, "removed package": removed}
    return [f"{counted(len(names), noun)}: {first_of(names, NAMED)}" for noun, names in groups.items() if names]


def _left(report: PatchReport, verdict: TargetVerdict | None) -> list[str]:
    """Return a line for the updates that were left, unless the verdict names them."""
    said = {name for reason in (verdict.reasons if verdict else ()) for name in reason.names}
    left = [f"{package.name} ({why_left(package.why)})" for package in report.left if package.name not in said]
    return [f"Left: {first_of(left, NAMED)}"] if left else []


def _removals(order: PatchOperation, report: PatchReport) -> list[str]:
    """Return the lines on updates that were left since they remove a package."""
    if not (names := needing_removal(report)):
        return []
    removed = sorted({name for package in report.left if package.name in names for name in package.removes})
    return [
        f"The update of {first_of(names, NAMED)} would remove {first_of(removed, NAMED)}. If you agree, run:",
        removal_command(names, order.vmid, order.agent_id),
    ]


def _cautions(order: PatchOperation, said: Sequence[str]) -> list[str]:
    """Return the warnings of the script that no line has yet; a patch that has failed may not have got that far."""
    if order.report is None or order.outcome not in {*GOOD, Outcome.PARTIAL}:
        return []
    texts = [one.text for one in order.report.cautions if one.code != AUTOMATIC_UPDATES or order.mode != "apply"]
    return [text for text in texts if not any(text in line for line in said)]


def _show_pending(order: PatchOperation, held_back: Collection[str]) -> None:
    """Print what a dry run has found."""
    if packages := order.package_list:
        is_plain = all(package.action == "upgrade" for package in packages)
        columns = PENDING_COLUMNS if is_plain else PENDING_COLUMNS | {"action": "action"}
        rows = [asdict(package) | {"held_back": package.name in held_back} for package in packages]
        if any(row["held_back"] for row in rows):
            columns = columns | {"held back": "held_back"}
        show(rows, columns, as_json=False)


def _next_steps(ending: Ending) -> list[str]:
    order, verdict = ending.order, ending.verdict
    if order is None or (ending.outcome in GOOD and not (verdict and verdict.reasons)):
        return []
    steps = list(order.advice)
    needs_remedy = verdict is None or verdict.is_at_least("failed")
    if order.release_upgrade is not None:
        needs_remedy = needs_remedy and ending.outcome != Outcome.REFUSED
    else:
        is_open = not steps or (verdict is not None and verdict.level in DOWN)
        needs_remedy = needs_remedy and is_open and ending.outcome not in {Outcome.ROLLED_BACK, Outcome.REFUSED}
    if needs_remedy:
        steps.append(shortened(advice(order, verdict)))
    return [*steps, f"Details: nanny-ops patch show {shortened(order.id)}"]
