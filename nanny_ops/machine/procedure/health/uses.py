"""The packages that services and jobs use, as ``uses.sh`` finds them."""

from collections.abc import Collection
from typing import NamedTuple

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.unit import number
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import MAX_STEPS
from nanny_ops.protocol.regression import MAX_USED, ServiceUpdates

ALL = "--all"
#: A library is common if so many installed packages depend on it.
COMMON = 4
#: Characters of package names in a query; a longer list would not fit into a call to a VM.
MAX_NAMES = 5000
#: How a package is used, the closest first.
_WAYS = ("unit", "called", "module", "runtime", "library", "dependency")


class Use(NamedTuple):
    """That a service or job uses a package; ``why`` is as in ``Suspect``."""

    user: str
    why: str
    package: str
    #: The installed packages that depend on it; only dpkg tells that, and with others each library counts as common.
    dependents: int

    @property
    def is_distant(self) -> bool:
        """Return whether it is a common library, or is needed only indirectly."""
        return self.why == "dependency" or (self.why == "library" and self.dependents >= COMMON)


def query(packages: Collection[str], *users: str, has_systemd: bool = False) -> Query:
    """Return the query for :data:`ALL`, for services by their names, or for a job's program as ``NAME=PATH``.

    ``packages`` only keep the answer short; it may have others too.
    """
    names = ",".join(sorted({name.partition(":")[0] for name in packages}))
    if len(names) > MAX_NAMES:
        names = "*"
    return shell.query("uses", names, *users, seconds=60, max_output=150_000, has_systemd=has_systemd)


def read(answer: QueryResult) -> list[Use]:
    """Return the uses, the closest first. Of two libraries, the one that everything needs is the less likely."""
    found = []
    for row in answer.output.splitlines():
        match row.split(" "):
            case [user, why, package, dependents] if why in _WAYS:
                found.append(Use(user, why, package, COMMON if dependents == "-" else number(dependents)))
    return sorted(found, key=lambda use: (_WAYS.index(use.why), use.dependents))


def is_complete(answer: QueryResult) -> bool:
    """Return whether the script has read all that it looks at; the uses of an incomplete answer are still true."""
    return answer.code == 0 and answer.complete and "unread" not in answer.output.splitlines()


def own_paths(answer: QueryResult, users: Collection[str]) -> list[str]:
    """Return the scripts, units and folders of some services that lie outside the distribution's folders."""
    rows = (row.split(" ") for row in answer.output.splitlines())
    return list(dict.fromkeys(row[2] for row in rows if len(row) == 3 and row[0] == "own" and row[1] in users))


def by_service(answer: QueryResult, packages: Collection[str]) -> list[ServiceUpdates]:
    """Return the services and jobs that use some of a patch's packages."""
    changed = {name.partition(":")[0]: name for name in packages}
    rows = set(answer.output.splitlines())
    used: dict[str, dict[str, None]] = {}
    for use in read(answer):
        if use.package in changed:
            used.setdefault(use.user, {})[changed[use.package]] = None
    return [
        ServiceUpdates(service=plain(user)[:255], is_job=f"job {user}" in rows, packages=list(names)[:MAX_USED])
        for user, names in list(used.items())[:MAX_STEPS]
    ]
