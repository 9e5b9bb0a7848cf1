"""What has changed in a target since its patches: packages, and the files of a service."""

import re
from collections.abc import Collection
from dataclasses import dataclass, field, replace

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.unit import number
from nanny_ops.machine.procedure.regressions.period import Period
from nanny_ops.machine.procedure.regressions.symptom import stamp
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.machine.procedure.version_order import is_newer
from nanny_ops.protocol.image_name import as_package, is_image
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.package_name import ARCHITECTURE, is_for_package_manager
from nanny_ops.protocol.regression import APT, MAX_ENTRIES, UNATTENDED, LaterChange, SuspectedUpdate

UNREAD = "Its installed packages could not be read, so a later change may be missed."
#: The time limit of the reading.
SECONDS = 40
#: The installer of a run that our own script has begun.
OURS = "nanny-ops"


@dataclass(frozen=True)
class Run:
    """One run of a package manager; ``installer`` and ``user`` are as in ``ForeignUpdate``."""

    began: int
    ended: int
    installer: str = ""
    user: str = ""
    #: The old and the new version, by package.
    upgrades: dict[str, tuple[str, str]] = field(default_factory=dict)

    def has_brought(self, package: str, version: str) -> bool:
        """Return whether it has updated a package to a version."""
        return package in self.upgrades and self.upgrades[package][1] == version


@dataclass
class Changes:
    """The answer of ``changes.sh``; ``versions`` is empty if it has failed."""

    time: int = 0
    versions: dict[str, str] = field(default_factory=dict)
    #: By package; only dpkg tells the sources, and only dpkg and rpm the times.
    sources: dict[str, str] = field(default_factory=dict)
    installed_at: dict[str, int] = field(default_factory=dict)
    #: By path, the latest first.
    edited_at: dict[str, int] = field(default_factory=dict)
    #: Whether the search for those has timed out.
    lacks_edits: bool = False
    #: By apt's history, the oldest first.
    runs: list[Run] = field(default_factory=list)


def query(since: int) -> Query:
    """Return the query that reads the changes since a time."""
    return shell.query("../regressions/changes", str(since), seconds=SECONDS, max_output=400_000)


def read(answer: QueryResult) -> Changes:
    """Return the changes in an answer; none if it is incomplete."""
    found = Changes()
    lines = answer.output.splitlines()
    if lines[-1:] != ["end"]:
        return found
    for line in lines:
        match plain(line)[:255].split(" ", 2):
            case ["now", time]:
                found.time = number(time)
            case ["package", name, version]:
                found.versions[name] = version
            case ["source", name, source]:
                found.sources[name] = source
            case ["installed", time, name]:
                found.installed_at[name] = number(time)
            case ["edited", time, path]:
                found.edited_at[path] = number(time)
    found.lacks_edits = "unread" in lines
    found.runs = [run for run in _runs(lines) if 0 < run.began <= run.ended <= found.time + SECONDS]
    return found


def _runs(lines: list[str]) -> list[Run]:
    runs, upgrades = [], dict[str, tuple[str, str]]()
    for line in lines:
        match plain(line)[:255].split(" "):
            case ["upgraded", name, old, new]:
                upgrades[name.partition(":")[0]] = old, new  # here even app:amd64 is a package
            case ["run", began, ended, installer, user] if installer in (APT, UNATTENDED, OURS):
                runs.append(Run(number(began), number(ended), installer, user.strip("-")[:32], upgrades))
                upgrades = {}
    return runs


def bare(package: str) -> str:
    """Return the name of a package without its architecture."""
    return ARCHITECTURE.sub("", package) if is_for_package_manager(package) else package


def noted(period: Period, found: Changes, own: Collection[str] = ()) -> Period:
    """Return a period with the present packages; ``own`` are those that the running patch has changed."""
    if not found.versions:
        return period
    earlier = period.versions or found.versions
    changed = [name for name in earlier | found.versions if earlier.get(name) != found.versions.get(name)]
    times = {name: found.installed_at.get(name, found.time) for name in changed}
    others = [name for name in changed if name not in own and not _is_of_update(period, name, times[name])]
    later = [LaterChange(kind="package", name=name, at=stamp(times[name])) for name in others]
    later += [one for one in period.package_changes if one.name not in times]
    changed_at = period.changed_at | times
    return replace(period, versions=found.versions, package_changes=later[:MAX_ENTRIES], changed_at=changed_at)


def _is_of_update(period: Period, package: str, time: int) -> bool:
    """Return whether a change is a foreign update, or a package that unattended-upgrades has added for one."""
    runs = (patch for patch in period.foreign if patch.began <= time <= patch.ended)
    return any(package in patch.versions or patch.is_unattended for patch in runs)


def is_superseded(period: Period, update: SuspectedUpdate) -> bool:
    """Return whether the target has a newer version than that of an update."""
    name = bare(update.name)
    versions = (patch.versions.get(name) for patch in period.installations if patch.id == update.patch_id)
    return is_newer(period.versions.get(name, ""), next(versions, None) or update.version)


def is_installed(period: Period, update: SuspectedUpdate) -> bool:
    """Return whether the target still has the version of an update, as far as is known."""
    name = bare(update.name)
    for patch in period.installations:
        if patch.id == update.patch_id and is_image(name):  # a downgrade takes it out of its patch
            return any(as_package(one.image) == name for one in patch.images)
        if patch.id == update.patch_id and name in patch.versions:
            return period.versions.get(name) == patch.versions[name]
    return update.is_installed


def configures(path: str, service: str) -> bool:
    """Return whether a file is named after a service, as ``/etc/php/8.2/fpm/php.ini`` is after ``php8.2-fpm``."""
    name = re.split("[:/]", service)[-1]
    stem = re.sub("[^a-z].*", "", name.lower())
    folder = {"mariadb": "mysql", "named": "bind", "smbd": "samba", "slapd": "ldap", "sshd": "ssh"}.get(stem, stem)
    return len(stem) > 2 and re.search(rf"/({stem}|{folder})(?![a-z])", path.lower()) is not None
