"""What has changed in a target since its patches: packages, and the files of a service."""

import re
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from pathlib import Path

from nanny_ops.machine.procedure.health.unit import number
from nanny_ops.machine.procedure.regressions.period import Period
from nanny_ops.machine.procedure.regressions.symptom import stamp
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.patch_scripts.assembled import compact
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.regression import MAX_ENTRIES, LaterChange, SuspectedUpdate

UNREAD = "Its installed packages could not be read, so a later change may be missed."


@dataclass
class Changes:
    """The answer of ``changes.sh``; ``versions`` is empty if it has failed."""

    time: int = 0
    versions: dict[str, str] = field(default_factory=dict)
    #: By package; only dpkg tells these two.
    sources: dict[str, str] = field(default_factory=dict)
    installed_at: dict[str, int] = field(default_factory=dict)
    #: By path, the latest first.
    edited_at: dict[str, int] = field(default_factory=dict)


def query(since: int) -> Query:
    """Return the query that reads the changes since a time."""
    script = compact(Path(__file__).with_suffix(".sh").read_text("ascii"))
    return Query(argv=["sh", "-c", script, "changes", str(since)], seconds=40, max_output=400_000)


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
    return found


def bare(package: str) -> str:
    """Return the name of a package without its architecture."""
    return package.partition(":")[0]


def noted(period: Period, found: Changes, own: Collection[str] = ()) -> Period:
    """Return a period with the present packages; ``own`` are those that the running patch has changed."""
    if not found.versions:
        return period
    earlier = period.versions or found.versions
    changed = [name for name in earlier | found.versions if earlier.get(name) != found.versions.get(name)]
    times = {name: found.installed_at.get(name, found.time) for name in changed}
    later = [LaterChange(kind="package", name=name, at=stamp(times[name])) for name in changed if name not in own]
    later += [one for one in period.package_changes if one.name not in times]
    changed_at = period.changed_at | times
    return replace(period, versions=found.versions, package_changes=later[:MAX_ENTRIES], changed_at=changed_at)


def is_installed(period: Period, update: SuspectedUpdate) -> bool:
    """Return whether the target still has the version of an update, as far as is known."""
    name = bare(update.name)
    for patch in period.patches:
        if patch.id == update.patch_id and name in patch.versions:
            return period.versions.get(name) == patch.versions[name]
    return update.is_installed


def configures(path: str, service: str) -> bool:
    """Return whether a file is named after a service, as ``/etc/php/8.2/fpm/php.ini`` is after ``php8.2-fpm``."""
    name = re.split("[:/]", service)[-1]
    stem = re.sub("[^a-z].*", "", name.lower())
    folder = {"mariadb": "mysql", "named": "bind", "smbd": "samba", "slapd": "ldap", "sshd": "ssh"}.get(stem, stem)
    return len(stem) > 2 and re.search(rf"/({stem}|{folder})(?![a-z])", path.lower()) is not None
