"""The facts of a patch whose updates were kept, and the field and text of each kind of fact.

:func:`of` reads the facts from a job's report, and :func:`as_record` turns them into labelled fields. Failures are
described by the health result, and are not repeated here.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Literal, NamedTuple, Self, cast

from nanny_ops.protocol import record_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade import LEFT
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.logic.waiting_updates import needing_removal
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import AUTOMATIC_UPDATES, PatchReport, Watch
from nanny_ops.protocol.result_record import FieldName, ResultRecord
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.text.local_times import moment
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.updater import TROUBLE, UNKNOWN_KIND, WHY_NOT_UPDATED, Updater, as_package, is_same_version
from nanny_ops.protocol.verdict import DOWN, TargetVerdict

#: By kind: the packages, services or files that a fact is about.
Facts = dict[str, list[str]]
#: The number of services, packages or files that a value lists.
NAMED = 8
#: The actions that remove a package.
GONE = frozenset({"remove", "purge"})


class Kind(NamedTuple):
    """The field and the text of a kind of fact."""

    field: FieldName
    text: str
    #: ``list``: one value with the first names. ``each``: one value per name. ``part``: in the line of safeguards.
    form: Literal["list", "each", "part"] = "list"
    #: What follows the text.
    advice: Advice | str = ""


#: In the order of display. Programs read the keys in ``ReportTarget.facts``.
KINDS = {
    "snapshot": Kind("safeguards", "snapshot taken", "part"),
    "backup": Kind("safeguards", "backup taken", "part"),
    "earlier_backup": Kind("safeguards", "only an earlier backup{of}", "part"),
    "no_snapshot": Kind("safeguards", "no snapshot or backup", "part"),
    "backup_refused": Kind("safeguards", "no new backup was taken: {names}"),
    "rehearsed": Kind("safeguards", "rehearsed on a clone", "part"),
    "unproven": Kind("safeguards", "the rehearsal could not test {names}"),
    "checked": Kind("safeguards", "health check passed", "part"),
    # The probes passed, but the services were not compared over time.
    "probed": Kind("safeguards", "health check passed", "part"),
    "no_health_check": Kind("safeguards", "no health check", "part"),
    "observed": Kind("safeguards", "monitored for new failures for a week"),
    "unwatched": Kind("note", "{names}", "each"),
    "only_running": Kind("safeguards", "checked for a running process only, without a test request: {names}"),
    "rechecked": Kind("safeguards", "health check repeated before this report"),
    "not_rechecked": Kind("safeguards", "health check not repeated before this report"),
    "applications": Kind("installed", "application {names}", "each"),
    "applications_left": Kind("pending", "{names}", "each"),
    "breaking_changes": Kind("note", "{names}", "each"),
    "images": Kind("installed", "new images: {names}"),
    # The same images with their versions, which replace the bare names.
    "image_versions": Kind("installed", "new images: {names}"),
    "release_notes": Kind("note", "release notes: {names}"),
    "restarted": Kind("restarted", "{names}"),
    "clients_restarted": Kind("restarted", "in dependent guests: {names}"),
    "applied_changes": Kind("note", "the reboot applied pending Proxmox VE configuration changes: {names}"),
    "pending_changes": Kind("note", "the required reboot will apply pending Proxmox VE configuration changes: {names}"),
    "to_restart": Kind("pending", "restart of services that still use replaced files: {names}"),
    "changed": Kind("note", "changed since the patch: {names}"),
    "untested_installed": Kind("note", "installed in a version that no canary tested: {names}"),
    "tested_gone": Kind("pending", "{names} (the tested version is no longer available)"),
    "untested_left": Kind("pending", "{names} (no canary tested this version)"),
    "unrehearsed_left": Kind("pending", "{names} (the rehearsal did not test this version)"),
    "too_new": Kind("pending", "{names} (below the minimum age)"),
    "images_held": Kind("held", "images: {names}"),
    "needs_removal": Kind("pending", "{names} (would remove a package; a program may now be only partly updated)"),
    "removal_commands": Kind("action", "to accept the removal, run {names}", "each"),
    # From here to old_kernels, the keys are codes of the script's warnings.
    "release_blocked": Kind("pending", "{names} (apt cannot install all packages of this release yet)"),
    "major_version": Kind("note", "new major version: {names}"),
    # Only the text of the warning says where the copies are, since a script before 0.10.0 made none.
    "overwritten": Kind("note", "local changes were overwritten: {names}"),
    "not_saved": Kind("note", "the previous version was not saved for a downgrade: {names}"),
    "node_mismatch": Kind("note", "possibly too new for the node: {names}"),
    "driver_update": Kind("note", "new driver: {names}; after the node's next boot, GPU containers need that version"),
    "old_kernels": Kind("note", "old kernels use disk space: {names}; --autoremove removes those installed by apt"),
    "conffiles": Kind("note", "{files} to merge: {names}"),
    # Only :func:`in_detail` has the remaining kinds.
    "skipped": Kind("pending", "{names}", "each"),
    "would_remove": Kind("note", "the pending updates would remove {names}"),
    "repaired": Kind("note", "repaired an interrupted installation: {names}"),
    "applications_current": Kind("note", "{names}", "each"),
    "no_updater": Kind("note", "the guest has no application updater"),
    "updaters_off": Kind(
        "note",
        "not managed by the package manager: {names}",
        advice=Advice.of("; to update applications, run ", Action.UPDATE_APPLICATIONS("GUEST")),
    ),
    "updaters_not_run": Kind("note", "not managed by the package manager: {names}; no updater was run"),
    "images_unchecked": Kind("note", "Docker images were not checked; 'nanny-ops image list' shows their updates"),
    "warnings": Kind("note", "{names}", "each"),
}
#: The facts of a patch that went as planned; a summary of many guests counts or omits them.
ROUTINE = frozenset(
    {"snapshot", "backup", "no_snapshot", "rehearsed", "checked", "probed", "no_health_check", "observed", "unwatched"}
    | {"rechecked", "restarted"}
)
#: Why a package was not updated, by ``RemainingPackage.why``.
WHY_SKIPPED = {
    "held": "held by the package manager",
    "pinned": "pinned in the package manager",
    "kept_back": "kept back by its dependencies",
    "phased": "phased update",
    "excluded": "excluded in the task",
    "not_selected": "not selected in the task",
    "not_security": "not a security update",
    "exception": "on hold",
    "conffile": "changed configuration file",
    "security_unknown": "not known to be a security update",
    "not_fetched": "download failed",
    "failed": "installation failed",
    "untested": "no canary tested this version",
    "tested_gone": "the tested version is no longer available",
    "newer_than_tested": "newer than the tested version",
    "too_new": "below the minimum age",
    "node": "too new for the node",
    "unprotected": "not from the distribution, and the guest has no snapshot or backup",
}
#: The reasons for a skipped application that the health result does not report.
_QUIET = WHY_NOT_UPDATED.keys() - TROUBLE - {"current", "only_packages"}
#: The facts of a patch that stay true after a later patch.
_LASTING = frozenset(
    {"applications", "images", "image_versions", "release_notes", "restarted", "clients_restarted", "applied_changes"}
    | {"changed", "untested_installed", "major_version", "overwritten", "node_mismatch", "driver_update", "conffiles"}
    | {"breaking_changes"}
)
_LEFT = {"tested_gone": "tested_gone", "untested": "untested_left", "newer_than_tested": "untested_left"}
#: The kinds that list skipped packages.
_OF_SKIPPED = ("tested_gone", "untested_left", "unrehearsed_left", "too_new", "needs_removal")


class Packages(NamedTuple):
    """The changed packages as they are displayed, with or without versions."""

    security: Sequence[str] = ()
    others: Sequence[str] = ()
    removed: Sequence[str] = ()

    @classmethod
    def of(cls, changes: Iterable[PackageChange]) -> Self:
        """Return the names in a package list."""
        by_name = {change.name: change for change in changes}.values()
        kept = [change for change in by_name if change.action not in GONE]
        return cls(
            [change.name for change in kept if change.security],
            [change.name for change in kept if not change.security],
            [change.name for change in by_name if change.action in GONE],
        )

    @property
    def updates(self) -> int:
        """Return the number of packages that are not removed."""
        return len(self.security) + len(self.others)

    def listed(self) -> str:
        """Return the first updates, such as ``openssl (security), curl``."""
        text = first_of([*(f"{name} (security)" for name in self.security), *self.others], NAMED)
        is_count_hidden = len(self.security) >= NAMED and self.updates > NAMED
        return f"{text}; {counted(len(self.security), 'security update')} in total" if is_count_hidden else text


NO_PACKAGES = Packages()


def of(
    report: PatchReport,
    *,
    changed: bool,
    rebooted: bool,
    rechecked: bool | None = None,
    explained: Collection[str] = (),
) -> Facts:
    """Return the facts of a patch that was not rolled back.

    A missing snapshot or health check is a fact only if the patch ``changed`` something. ``rechecked`` is None if no
    recheck was due. ``explained`` are the held updates that the result of a search already lists.
    """
    new, watch = [item for item in report.images if not item.why], report.watch or Watch()
    facts = _protection(report, changed=changed) | _checks(report, changed=changed, rechecked=rechecked)
    named = {
        "applications": [item.headline() for item in report.updater_results if not item.why],
        "applications_left": [
            item.summary(rolled_back=False)
            for item in report.updater_results
            if (item.why in _QUIET or item.is_repeated) and as_package(item.name) not in explained
        ],
        "breaking_changes": [f"{item.name}: {item.warning}" for item in report.updater_results if item.warning],
        "images": _images(report, ""),
        "image_versions": sorted({item.headline() for item in new}) if any(item.change() for item in new) else [],
        "release_notes": sorted({item.link for item in new if item.link}),
        "images_held": _images(report, "exception", "suspect"),
        "too_new": _images(report, "too_new"),
        "restarted": list(dict.fromkeys([*report.restarted, *watch.restarted, *watch.new_processes])),
        "clients_restarted": [f"{unit} on {one.name}" for one in report.clients for unit in one.restarted],
        "applied_changes": list(report.applied_changes),
        "pending_changes": list(report.pending_changes) if report.reboot_required and not rebooted else [],
        "to_restart": [] if rebooted else report.to_restart(),
        "changed": report.changed_services(lost=False),
        "untested_installed": report.untested_installed(),
        "needs_removal": needing_removal(report),
        "conffiles": list(report.conffiles),
    }
    for caution in report.cautions:
        named.setdefault(caution.code, []).append(caution.subject)
    for package in report.left:
        kind = _LEFT.get(package.why, package.why)
        if package.why == "newer_than_tested" and "rehearsed" in facts:
            kind = "unrehearsed_left"
        named.setdefault(kind, []).append(package.name)
    return ordered(facts | {kind: names for kind, names in named.items() if names})


def with_earlier(facts: Facts, earlier: Sequence[PatchReport]) -> Facts:
    """Return the facts of a target's last patch, with those of the earlier patches of its run that were kept."""
    merged = dict(facts)
    for report in earlier:
        for kind, names in of(report, changed=True, rebooted=False).items():
            if kind in _LASTING:
                merged[kind] = list(dict.fromkeys([*merged.get(kind, ()), *names]))
    return ordered(merged)


def in_detail(facts: Facts, report: PatchReport, verdict: TargetVerdict, *, is_dry_run: bool, updaters: bool) -> Facts:
    """Add what a run report omits: all skipped updates, the full text of warnings, and what was not checked.

    What ``verdict`` already states is omitted. ``updaters`` is whether the patch was to run application updaters.
    """
    said = {name for reason in verdict.reasons for name in reason.names}
    said |= {one.name for one in verdict.search.held} if verdict.search else set()
    said |= {one.name for one in report.left if one.why == LEFT} if verdict.repair else set()
    facts = {kind: names for kind, names in facts.items() if not report.cautions_of(kind)}
    said.update(name for kind in _OF_SKIPPED for name in facts.get(kind, ()))
    skipped: dict[str, list[str]] = {}
    for package in report.left:
        if package.name not in said:
            skipped.setdefault(why_skipped(package.why), []).append(package.name)
    texts = [one.text for one in report.cautions if one.code != AUTOMATIC_UPDATES or is_dry_run]
    removing = [package for package in report.left if package.name in facts.get("needs_removal", ())]
    current = [item for item in report.updater_results if item.why in ("current", "only_packages")]
    named = {
        "skipped": [f"{first_of(names, NAMED)} ({why})" for why, names in skipped.items()],
        "would_remove": sorted({name for package in removing for name in package.removes}),
        "repaired": report.repaired(),
        "applications_current": [item.summary(rolled_back=False) for item in current],
        "warnings": [text for text in texts if not any(text in reason.detail for reason in verdict.reasons)],
    }
    if not (report.updater_results or verdict.reason("application_not_updated")):
        others = [one for one in report.updaters or () if one.kind != UNKNOWN_KIND and not one.package]
        named["updaters_not_run" if updaters else "updaters_off"] = [_with_versions(one) for one in others]
        named["warnings"] += [one.problem for one in report.updaters or ()]
        facts |= {"no_updater": []} if updaters and report.updaters == [] else {}
    facts |= {"images_unchecked": []} if has_unchecked_images(report) else {}
    return ordered(facts | {kind: names for kind, names in named.items() if any(names)})


def agreeing_with(facts: Facts, verdict: TargetVerdict) -> Facts:
    """Return the facts without a passed health check that a later result has overruled, or that is incomplete."""
    # After a lasting failure, a health check compares the guest with a state that already had the failure.
    is_overruled = verdict.level in DOWN or verdict.has_lasting_failure
    # While the reboot is still to come, the check after the patch describes the guest as it runs.
    lacks_reboot_check = verdict.reason("not_watched") and not verdict.reason("reboot_required")
    if lacks_reboot_check or verdict.reason("not_rechecked", "not_verified"):
        facts = without(facts, "checked", "probed", "not_rechecked")
    return without(facts, "checked", "probed", "no_health_check") if is_overruled else facts


def without(facts: Mapping[str, list[str]], *kinds: str) -> Facts:
    """Return the facts without some kinds."""
    return {kind: names for kind, names in facts.items() if kind not in kinds}


def ordered(facts: Mapping[str, list[str]]) -> Facts:
    """Return the facts of known kinds in the order of display."""
    return {kind: facts[kind] for kind in KINDS if kind in facts}


def as_record(
    facts: Mapping[str, Sequence[str]],
    packages: Packages = NO_PACKAGES,
    *,
    rebooted: bool = False,
    in_full: Collection[str] = (),
) -> ResultRecord:
    """Return the facts of one target, or of a group, as fields; the record has no headline.

    The kinds in ``in_full`` list all their names.
    """
    removed = first_of(packages.removed, NAMED)
    values: dict[str, list[str | Advice]] = {
        "installed": [packages.listed()],
        "restarted": ["the system (reboot)" if rebooted else ""],
        "note": [removed and f"removed packages: {removed}"],
    }
    line = []
    for name, kind in KINDS.items():
        is_hidden = name == "images" and "image_versions" in facts
        if name in facts and not is_hidden:
            texts = _texts(kind, facts[name], len(facts[name]) if name in in_full else NAMED)
            if kind.form == "part":
                line += texts
            else:
                values.setdefault(kind.field, []).extend(Advice.of(text, kind.advice) for text in texts)
    values["safeguards"] = ["; ".join(line), *values.get("safeguards", ())]
    return result_record.of(**cast("result_record.Facts", values))


def notes(facts: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the facts as labelled lines, for ``ReportTarget.notes``."""
    return record_text.labelled(as_record(facts))


def why_skipped(code: str) -> str:
    """Return in a few words why a package was not updated."""
    return WHY_SKIPPED.get(code) or code.replace("_", " ")


def has_unchecked_images(report: PatchReport) -> bool:
    """Return whether the guest runs Docker images that the job did not check for updates, as in every dry run."""
    found = report.applications
    return found is not None and not report.images and bool(found.projects or found.problem)


def _texts(kind: Kind, names: Sequence[str], limit: int) -> list[str]:
    if kind.form == "each":
        texts = [kind.text.format(names=name) for name in names[:limit]]
        return [*texts, f"and {len(names) - limit:,} more"] if names[limit:] else texts
    listed, files = first_of(names, limit), counted(len(names), "new configuration file")
    at = parse_reported(listed)  # the fact of an earlier backup is its time
    return [kind.text.format(names=listed, files=files, of=f" from {moment(at)}" if at else "")]


def _protection(report: PatchReport, *, changed: bool) -> Facts:
    shield = report.protection
    if shield is None or shield.kind == "none":
        return {"no_snapshot": []} if changed else {}
    if shield.kind == "snapshot" or shield.ours:
        return {shield.kind: []}
    refused = {"backup_refused": [shield.why_not]} if shield.why_not else {}
    return {"earlier_backup": [shield.made_at] if shield.made_at else []} | refused


def _checks(report: PatchReport, *, changed: bool, rechecked: bool | None) -> Facts:
    facts: Facts = {}
    if report.rehearsal is not None and report.rehearsal.result == "passed":
        facts["rehearsed"] = []
        facts |= {"unproven": list(report.rehearsal.unproven)} if report.rehearsal.unproven else {}
    after = [probe for probe in report.probes if probe.stage == "after"]
    if report.watch is not None and report.watch.result == "healthy":
        facts["checked"] = []
        if report.watch.unasked_applications:
            facts["only_running"] = list(report.watch.unasked_applications)
        facts |= {} if rechecked is None else {"rechecked" if rechecked else "not_rechecked": []}
    elif changed and report.watch is None and after and all(probe.healthy for probe in after):
        facts["probed"] = []
    elif changed and not (after or health.was_checked(report)):
        facts["no_health_check"] = []
    return facts


def _images(report: PatchReport, *whys: str) -> list[str]:
    return sorted({item.image for item in report.images if item.why in whys})


def _with_versions(updater: Updater) -> str:
    label = f"{updater.name} {updater.version}".rstrip()
    if updater.newest and not is_same_version(updater.version, updater.newest):
        return f"{label} (newest: {updater.newest})"
    return label
