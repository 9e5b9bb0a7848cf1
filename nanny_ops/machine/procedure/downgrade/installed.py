"""Read the installed versions of a target, and the checksums of its saved packages."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade.record import Entry
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.patch_scripts.assembled import functions
from nanny_ops.protocol.downgrade import ReplacedPackage
from nanny_ops.protocol.operation import Outcome

#: The folder of ``patch_scripts/saved.sh``.
SAVED_PACKAGES = "/var/cache/nanny-saved-packages"
#: Prints name, state and version. As in the script, a name has its architecture only if that is a foreign one.
_VERSIONS = r"""
case $manager in
dnf | zypper) RPM_FUNCTIONS
    rows=$(installed_versions) && [ -n "$rows" ] || exit ;;
apk) rows=$(awk '/^P:/ { name = substr($0, 3) } /^V:/ { version = substr($0, 3); print name, version }
    /^f:.*[fx]/ { print name, version }' /lib/apk/db/installed) || exit ;;
*)
    native=$(dpkg --print-architecture) || exit
    rows=$(dpkg-query -W -f '${Package}:${Architecture} ${db:Status-Status} ${Version}\n' -- "$@")
    [ $? -le 1 ] && printf '%s\n' "$rows" | sed "s/:all / /; s/:$native / /"
    exit
esac
printf '%s\n' "$@" "$rows" |
    awk 'NF == 1 { asked[$1] = 1; next } $1 in asked { print $1, (seen[$1]++ ? "unfinished" : "installed"), $2 }'
"""
_CHECKSUMS = """
folder=$1
shift
for file; do for path in "$folder"/*/"$file".*.sha256; do [ ! -e "$path" ] || grep -H "" "$path" || exit; done; done
"""
_CHECKSUM_ROW = re.compile(r"/([^/]+)\.(?:deb|rpm|apk)\.sha256:([0-9a-f]{64})$", re.MULTILINE)
_ABSENT = ("not-installed", "config-files")


@dataclass(frozen=True)
class Installed:
    """The state of some packages in the package manager's database."""

    #: By name; empty for a package that is not installed.
    versions: dict[str, str]
    unfinished: set[str]

    def has_update(self, package: ReplacedPackage) -> bool:
        """Return whether a package is exactly as its update has left it."""
        return self.versions[package.name] == package.version and package.name not in self.unfinished


def read(context: JobContext, entries: Iterable[Entry]) -> Installed:
    """Return the state of the packages of some updates. Raises StepFailed."""
    found = Installed({package.name: "" for entry in entries for package in entry.update.packages}, set())
    if not found.versions:
        return found
    script = functions("manager") + _VERSIONS.replace("RPM_FUNCTIONS", functions("architectures", "rpm_packages"))
    query = Query(argv=["sh", "-c", script, "versions", *found.versions], seconds=60, max_output=200_000)
    (answer,) = target_query.run_queries(context.target, [query])
    if answer.code != 0 or not answer.complete:
        raise StepFailed(Outcome.AGENT_ERROR, f"The installed versions of {context.target_name} could not be read.")
    for row in answer.output.splitlines():
        match row.split():
            case [name, state, version] if state not in _ABSENT and name in found.versions:
                found.versions[name] = version
                if state != "installed":
                    found.unfinished.add(name)
    return found


def saved_checksums(context: JobContext, packages: Sequence[ReplacedPackage]) -> dict[str, str]:
    """Return the checksums stored beside the saved new versions of some packages, by name. Raises StepFailed."""
    if not packages:
        return {}
    files = {one.name: f"{one.name.replace('_', '@')}_{one.version}".replace(":", "=") for one in packages}
    argv = ["sh", "-c", _CHECKSUMS, "checksums", SAVED_PACKAGES, *files.values()]
    query = Query(argv=argv, seconds=60, max_output=500_000)
    (answer,) = target_query.run_queries(context.target, [query])
    if answer.code != 0 or not answer.complete:
        message = f"The checksums of the saved packages of {context.target_name} could not be read."
        raise StepFailed(Outcome.AGENT_ERROR, message)
    by_file = dict(_CHECKSUM_ROW.findall(answer.output))
    return {name: by_file[file] for name, file in files.items() if file in by_file}
