"""Which packages a task has changed, and which something else has changed between two readings."""

import re
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum, auto

from nanny_ops.control.advisories.version import Scheme, is_older
from nanny_ops.control.fleet.store.package_set_store import PackageSet
from nanny_ops.control.package_history.store.package_history_store import Change
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.updater import PREFIX

#: The installed versions of each package; rpm has several of a kernel.
Versions = Mapping[str, frozenset[str]]
_SCHEMES: dict[str, Scheme] = {"apt": "deb", "dnf": "rpm", "yum": "rpm", "zypper": "rpm", "apk": "apk"}
#: What the patch scripts put between a name and a foreign architecture.
_SEPARATORS: dict[Scheme | None, str] = {"deb": ":", "rpm": "."}
#: The level of x86-64 in an architecture such as ``x86_64_v2``, which does not make a package a foreign one.
_LEVEL = re.compile(r"_v[0-9]$")
_OPPOSITES = {"upgrade": "downgrade", "downgrade": "upgrade"}


class Source(StrEnum):
    """What has changed a package."""

    PATCH = auto()
    DOWNGRADE = auto()
    AUTOMATIC_DOWNGRADE = auto()
    BISECTION = auto()
    ROLLBACK = auto()
    OTHER_TOOL = auto()
    #: Another tool, or a task that ended without a list of its changes.
    UNKNOWN = auto()


def _undone(change: Change, source: Source) -> Change:
    direction = _OPPOSITES.get(change.action, "change")
    return _change(change.package, change.new_version, change.old_version, direction, source)


def _change(package: str, old: str, new: str, direction: str, source: str) -> Change:
    return Change(package, old, new, "remove" if not new else direction if old else "install", source)


def of_task(listed: Sequence[PackageChange], report: PatchReport | None, source: Source) -> list[Change]:
    """Return all that a patch task has done, in order, including what it has taken back."""
    changes = [
        Change(one.name, one.old_version, one.version, one.action, source, one.security)
        if one.action != "downgrade"  # an undo task has this action also for what it removes or brings back
        else _change(one.name, one.old_version, one.version, one.action, source)
        for one in listed
    ]
    changes += _of_applications(report, source) if report else []
    if report is not None and report.rolled_back:
        return [*changes, *reversal(changes)]
    if report is None or source is not Source.PATCH:
        return changes
    # The list of a patch lacks the updates that the patch has installed and then downgraded.
    tried = [
        _change(one.name, one.old_version, one.version, "upgrade", source)._replace(security=one.security)
        for update in report.downgraded
        for one in update.packages
    ]
    return [*changes, *tried, *(_undone(one, Source.AUTOMATIC_DOWNGRADE) for one in tried)]


def _of_applications(report: PatchReport, source: Source) -> list[Change]:
    """Return the new versions of applications; an updater that has failed may have installed one too."""
    return [
        # An empty version would mean that the application is not installed.
        Change(f"{PREFIX}{one.name}", one.old_version or "unknown", one.version or "unknown", "upgrade", source)
        for one in report.updater_results
        if not one.why or (one.has_run and one.old_version and one.version not in ("", one.old_version))
    ]


def net(changes: Iterable[Change]) -> list[Change]:
    """Join the consecutive changes of each package, and leave out those that cancel each other."""
    chains: dict[str, list[Change]] = {}
    for one in changes:
        chain = chains.setdefault(one.package, [])
        # Not simply the last one: rpm installs and removes the versions of a kernel independently.
        if (last := next((it for it in reversed(chain) if _continues(it, one)), None)) is None:
            chain.append(one)
            continue
        chain.remove(last)
        if last.old_version != one.new_version:
            direction = one.action if one.action == last.action else "change"
            chain.append(_change(one.package, last.old_version, one.new_version, direction, one.source))
    return [one for chain in chains.values() for one in chain]


def reversal(changes: Iterable[Change]) -> list[Change]:
    """Return the changes of a rollback to the state before these."""
    return sorted((_undone(one, Source.ROLLBACK) for one in reversed(net(changes))), key=lambda one: one.package)


def _continues(earlier: Change, later: Change) -> bool:
    if earlier.new_version:
        return earlier.new_version == later.old_version
    return not later.old_version and earlier.old_version == later.new_version


def with_direction(change: Change, manager: str) -> Change:
    """Return a change as an upgrade or a downgrade, if it is not yet one and its versions can be compared."""
    scheme = _SCHEMES.get(manager)
    if change.action != "change" or scheme is None:
        return change
    older = is_older(scheme, change.new_version, change.old_version)
    return change if older is None else change._replace(action="downgrade" if older else "upgrade")


def versions_of(found: PackageSet) -> Versions:
    """Return the versions in a reading, under the names that lists of changes use."""
    separator, versions = _SEPARATORS.get(_SCHEMES.get(found.manager)), dict[str, frozenset[str]]()
    for one in found.packages:
        is_foreign = separator and _LEVEL.sub("", one.architecture) not in (found.architecture, "all", "noarch", "")
        name = f"{one.name}{separator}{one.architecture}" if is_foreign else one.name
        versions[name] = versions.get(name, frozenset()) | {one.version}
    return versions


def unexplained(
    before: Versions, known: Sequence[Change], after: Versions, source: Source
) -> tuple[list[Change], list[Change]]:
    """Return the changes between two readings that are not among the known ones: those before them, and those after."""
    by_package: dict[str, list[Change]] = {}
    for one in known:
        by_package.setdefault(one.package, []).append(one)
    earlier: list[Change] = []
    later: list[Change] = []
    # A custom script may list names that no reading has.
    for package in sorted({*before, *after}):
        old, new = before.get(package, frozenset()), after.get(package, frozenset())
        if package not in by_package:
            earlier += _between(package, old, new, source)
        elif len(old) <= 1 and len(new) <= 1:  # of several versions, a list does not say which one was replaced
            for one in by_package[package]:
                if one.old_version:
                    earlier += _between(package, old, frozenset({one.old_version}), source)
                is_unstated = not one.new_version and one.action != "remove"
                old = new if is_unstated else frozenset({one.new_version} - {""})
            later += _between(package, old, new, source)
    return earlier, later


def _between(package: str, old: frozenset[str], new: frozenset[str], source: Source) -> list[Change]:
    gone, come = sorted(old - new), sorted(new - old)
    pairs = [(one, "") for one in gone] + [("", one) for one in come]
    if len(old) == len(new) == len(gone) == 1:
        pairs = [(gone[0], come[0])]
    return [_change(package, first, second, "change", source) for first, second in pairs]
