"""What a plan says about tested versions, by the last checks; the package manager has the last word."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.installed import Installed
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.rollouts import tested as rollout_tested
from nanny_ops.control.rollouts.forecast import Entry
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.protocol.rollout import PlannedTarget, RolloutTerms

#: What follows by each rule.
IF_UNTESTED = {
    "install": "The first target that needs such an update installs it, and the others get that version.",
    "skip": "Such updates are skipped.",
    "halt": "The rollout halts there.",
}


@dataclass
class _Canaries:
    """The canaries of one platform: the versions that they have or get, by name."""

    versions: dict[str, set[str]] = field(default_factory=dict)
    is_idle: bool = True


def with_warnings(tx: Tx, team_id: str, terms: RolloutTerms, entries: Sequence[Entry]) -> list[Entry]:
    """Return the entries of a plan, with a warning for each waiting target that will not just follow its canary."""
    if terms.versions != "tested" or terms.policy.mode != "apply" or not any(row.ring for row, _ in entries):
        return list(entries)
    kept = patch_status_store.get_many(tx, [team_id], [row.place for row, _ in entries])
    found = {row.position: fleet_installed.of(kept.get(row.place)) for row, _ in entries}
    canaries = _canaries(tx, [entry for entry in entries if not entry[0].ring], found)
    result = []
    for row, planned in entries:
        platform = rollout_tested.platform_of(found[row.position])
        is_due = row.ring and (row.state, row.step) == ("pending", "patch") and planned.packages and platform
        texts = list(_warnings(terms, planned, platform, canaries)) if is_due else []
        result.append(
            (row, replace(planned, warning=" ".join([planned.warning, *texts]).strip()) if texts else planned)
        )
    return result


def _canaries(tx: Tx, entries: Sequence[Entry], found: Mapping[int, Installed | None]) -> dict[str, _Canaries]:
    canaries: dict[str, _Canaries] = {}
    read = set()
    for row, planned in entries:
        item = found[row.position]
        own = canaries.setdefault(rollout_tested.platform_of(item), _Canaries())
        own.is_idle &= planned.packages == [] and not planned.has_updates
        versions = {(bare_name(package.name), package.version) for package in planned.packages or ()}
        if item and item.set_id not in read:
            read.add(item.set_id)
            versions |= {(package.name, package.version) for package in rollout_tested.packages_of(tx, item.set_id)}
        for name, version in versions:
            own.versions.setdefault(name, set()).add(version)
    return canaries


def _warnings(
    terms: RolloutTerms, planned: PlannedTarget, platform: str, canaries: Mapping[str, _Canaries]
) -> Iterator[str]:
    own, packages = canaries.get(platform), planned.packages or []
    if own is None:
        doubt = " is known to run" if "" in canaries else " runs"
        yield f"No canary{doubt} {platform}. {IF_UNTESTED[terms.if_untested]}"
    elif own.is_idle:
        yield f"The canary for {platform} has nothing to install; if that stays so, the next target takes its place."
    else:
        untested = [item.name for item in packages if item.version not in own.versions.get(bare_name(item.name), ())]
        if missing := [name for name in untested if bare_name(name) not in own.versions]:
            yield f"No canary has {join_names(missing)}."
        if other := [name for name in untested if bare_name(name) in own.versions]:
            yield f"According to the last update checks, no canary gets the same version of {join_names(other)}."
        if untested:
            yield IF_UNTESTED[terms.if_untested]
