"""What a report says of a patched target beside its packages: facts with their names, and a sentence for each."""

from collections.abc import Collection, Mapping, Sequence

from nanny_ops.protocol.logic.health import NO_NEW_FAULT
from nanny_ops.protocol.logic.waiting_updates import needing_removal
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.updater import TROUBLE, WHY_NOT_UPDATED, as_package

Facts = dict[str, list[str]]
#: Services, packages and files that a sentence names.
NAMED = 5
#: In the order of a report; programs read the keys.
SENTENCES = {
    "snapshot": "A snapshot was made.",
    "backup": "A backup was made.",
    "earlier_backup": "It had only an earlier backup{of}.",
    "backup_refused": "No new one was made: {names}",
    "rehearsed": "It was rehearsed on a clone.",
    "unproven": "The rehearsal proves nothing about {names}.",
    "checked": f"{NO_NEW_FAULT}.",
    "observed": "It is watched for regressions for a week.",
    "unwatched": "{names}",
    "only_running": "Only seen running, not asked: {names}.",
    "rechecked": "Its services were checked again before this report.",
    "not_rechecked": "Its services were not checked again before this report.",
    "applications": "Updated: {names}.",
    "applications_left": "{names}",
    "breaking_changes": "{names}",
    "images": "New images: {names}.",
    # The same images with their versions, which is said in place of their bare names.
    "image_versions": "New images: {names}.",
    # A full stop would become a part of the last link.
    "release_notes": "Release notes: {names}",
    "restarted": "Restarted {names}.",
    "clients_restarted": "Restarted in the guests that use it: {names}.",
    "applied_changes": "The reboot has applied pending changes of Proxmox VE: {names}.",
    "pending_changes": "The required reboot will apply pending changes of Proxmox VE: {names}.",
    "to_restart": "Restart required: {names}.",
    "changed": "Also noticed: {names}.",
    "untested_installed": "Installed though no canary had that version: {names}.",
    "tested_gone": "Left, since the tested version is not offered: {names}.",
    "untested_left": "Left, since no canary had that version: {names}.",
    "unrehearsed_left": "Left, since its clone did not get that version: {names}.",
    "too_new": "Left until the minimum age is reached: {names}.",
    "images_held": "Images held back: {names}.",
    "needs_removal": "Kept back, since a package would be removed: {names}. A program may now be only partly updated.",
    "removal_commands": "If you agree to the removal, run {names}.",
    # These, with old_kernels, are the codes of the script's cautions.
    "release_blocked": "Left until apt can install the whole release: {names}.",
    "major_version": "New major version: {names}.",
    "overwritten": "Local changes were overwritten: {names}.",
    "not_saved": "Not saved for a downgrade: {names}.",
    "node_mismatch": "Perhaps too new for the node: {names}.",
    "driver_update": "New driver, which containers that use the GPU must match after the node's next boot: {names}.",
    "old_kernels": (
        "Old kernels take up room: {names}. A schedule with --autoremove removes those not installed by hand."
    ),
    "conffiles": "{files} to merge: {names}.",
}
#: The reasons to leave an application that are worth a sentence, and that no verdict has said.
_QUIET = WHY_NOT_UPDATED.keys() - TROUBLE - {"current", "only_packages"}
#: The facts of a patch that stay true after a later one.
_LASTING = frozenset(
    {"applications", "images", "image_versions", "release_notes", "restarted", "clients_restarted", "applied_changes"}
    | {"changed", "untested_installed", "major_version", "overwritten", "node_mismatch", "driver_update", "conffiles"}
    | {"breaking_changes"}
)
_LEFT = {"tested_gone": "tested_gone", "untested": "untested_left", "newer_than_tested": "untested_left"}


def of(report: PatchReport, *, rebooted: bool, rechecked: bool | None, explained: Collection[str] = ()) -> Facts:
    """Return the facts of a patch that was kept; ``rechecked`` is None if there is nothing to say of a recheck.

    ``explained`` are the held updates that the end of the target's tries names already.
    """
    facts: Facts = {}
    if (shield := report.protection) is not None and shield.kind != "none":
        if shield.kind == "snapshot" or shield.ours:
            facts[shield.kind] = []
        else:
            facts["earlier_backup"] = [shield.made_at] if shield.made_at else []
            facts |= {"backup_refused": [shield.why_not]} if shield.why_not else {}
    if report.rehearsal is not None and report.rehearsal.result == "passed":
        facts["rehearsed"] = []
        facts |= {"unproven": list(report.rehearsal.unproven)} if report.rehearsal.unproven else {}
    if report.watch is not None and report.watch.result == "healthy":
        facts["checked"] = []
        if report.watch.unasked_applications:
            facts["only_running"] = list(report.watch.unasked_applications)
        facts |= {} if rechecked is None else {"rechecked" if rechecked else "not_rechecked": []}
    new = [item for item in report.images if not item.why]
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
        "restarted": list(dict.fromkeys([*report.restarted, *(report.watch.restarted if report.watch else ())])),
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
    return facts | {kind: named[kind] for kind in SENTENCES if named.get(kind)}


def with_earlier(facts: Facts, earlier: Sequence[PatchReport]) -> Facts:
    """Return the facts of a target's last patch with those of the other tries that it has kept."""
    merged = dict(facts)
    for report in earlier:
        for kind, names in of(report, rebooted=False, rechecked=None).items():
            if kind in _LASTING:
                merged[kind] = list(dict.fromkeys([*merged.get(kind, ()), *names]))
    return {kind: merged[kind] for kind in SENTENCES if kind in merged}


def _images(report: PatchReport, *whys: str) -> list[str]:
    return sorted({item.image for item in report.images if item.why in whys})


def sentences(facts: Mapping[str, Sequence[str]], in_full: Collection[str] = ()) -> list[str]:
    """Return the sentence of each fact; the facts of ``in_full`` list all their names, and the others the first few."""
    found = []
    for kind, names in facts.items():
        if kind == "images" and "image_versions" in facts:
            continue
        listed = first_of(names, len(names) if kind in in_full else NAMED)
        files = counted(len(names), "new configuration file")
        found.append(SENTENCES[kind].format(names=listed, files=files, of=listed and f" of {listed}"))
    return found
