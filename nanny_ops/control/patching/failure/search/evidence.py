"""Turn the ranking of a failed patch into a pool."""

from collections.abc import Mapping, Sequence

from nanny_ops.control.patching.failure.search.pool import Pool, Source, Version
from nanny_ops.control.patching.failure.suspect_ranking import ELSEWHERE, UNTESTED, Ranking
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch import PackageChange


def pool_of(ranking: Ranking, changes: Sequence[PackageChange], source_names: Mapping[str, str]) -> Pool:
    """Return the pool of ranked changes; ``source_names`` has the source package of each installed package."""
    sources: dict[tuple[str, str], Source] = {}
    for name, version in ranking.versions:
        source = source_names.get(bare_name(name)) or bare_name(name)
        sources.setdefault((source, version), []).append((name, version))
    pool = Pool(sources=list(sources.values()))
    new = dependencies(changes)
    if pool.without(new).sources:
        pool = pool.without(new)
    # A new package, such as a kernel, stands for the update with its version that has brought it.
    brought = {version for name, version in ranking.likeliest if (name, version) in new}
    likeliest = [one for one in pool.versions if one in ranking.likeliest or one[1] in brought]
    if not ranking.is_guess:
        return pool.led_by(likeliest, "strong")
    releases = [version for version in pool.versions if not is_for_package_manager(version[0])]
    if 0 < len(releases) < len(pool.versions):  # the packages get a try without any application or image
        return pool.led_by(releases, "weak")
    stands_out = ranking.count < len(ranking.versions) or ranking.why not in {UNTESTED, ELSEWHERE}
    leaves_all_out = ranking.first_to_hold == ranking.likeliest
    return pool.led_by(ranking.first_to_hold, "weak" if stands_out and leaves_all_out else "none")


def dependencies(changes: Sequence[PackageChange]) -> list[Version]:
    """Return the packages that come only because an update needs them, and so come and go with that update.

    With RPM, a kernel is new and an update of its own.
    """
    return [(one.name, one.version) for one in changes if one.action == "install" and not one.name.startswith("kernel")]
