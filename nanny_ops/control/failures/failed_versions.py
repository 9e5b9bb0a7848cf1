"""Divide the ranked versions of a failed patch by their source packages, and choose those to hold."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.suspect_ranking import SuspectRanking
from nanny_ops.control.failures.version_table import Failure, Source, Version
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import package_set_store, patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch import PackageChange


def of(
    ranking: SuspectRanking,
    changes: Sequence[PackageChange],
    sources_by_name: Mapping[str, str],
    tested: Collection[str] = (),
) -> Failure:
    """Return the failure of ranked changes; ``sources_by_name`` has the source package of each installed package.

    The failure has outlasted the downgrade of the packages ``tested``, so any other update is the better guess.
    """
    new = _dependencies(changes)
    sources: dict[tuple[str, str], Source] = {}
    for name, version in [one for one in ranking.versions if one not in new] or ranking.versions:
        source = sources_by_name.get(bare_name(name)) or bare_name(name)
        sources.setdefault((source, version), []).append((name, version))
    failure = Failure(sources=list(sources.values()))
    if not ranking.is_guess:
        # A new package, such as a kernel, stands for the update with its version that has brought it.
        brought = {version for name, version in ranking.likeliest if (name, version) in new}
        likeliest = [one for one in failure.versions if one in ranking.likeliest or one[1] in brought]
        return replace(failure, suspects=likeliest, is_strong=True)
    releases = [version for version in failure.versions if not is_for_package_manager(version[0])]
    if 0 < len(releases) < len(failure.versions):  # the packages are installed without any application or image
        return replace(failure, suspects=releases)
    untested = [version for version in failure.versions if version[0] not in tested] if tested else []
    first = [version for version in ranking.first_to_hold if version in untested]
    return replace(failure, suspects=first or untested or ranking.first_to_hold)


def source_names(tx: Tx, place: TargetId) -> dict[str, str]:
    """Return the source package of each package of a target; none if it has not reported its packages."""
    installed = fleet_installed.of(patch_status_store.find(tx, *place))
    known = package_set_store.get(tx, installed.set_id) if installed else None
    return {one.name: one.source for one in known.packages} if known else {}


def _dependencies(changes: Sequence[PackageChange]) -> set[Version]:
    """Return the packages that come only because an update needs them, and so come and go with that update.

    With RPM, a kernel is new and an update of its own.
    """
    return {(one.name, one.version) for one in changes if one.action == "install" and not one.name.startswith("kernel")}
