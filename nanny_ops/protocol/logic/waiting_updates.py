"""The updates that a package manager keeps back only because other packages stay as they are."""

import shlex
from collections.abc import Collection, Sequence

from nanny_ops.protocol.patch_report import REPLACEMENT_LEFT, PatchReport, RemainingPackage

KEPT_BACK = "kept_back"


def waiting_for(held: Collection[str], left: Sequence[RemainingPackage]) -> set[str]:
    """Return the packages that a run has left, and that have no other obstacle than the ``held`` ones among those."""
    staying = set(held)
    kept_back = [package for package in left if package.why == KEPT_BACK]
    while True:
        steps = {(package.old_version, package.version) for package in left if package.name in staying}
        waiting = {package.name for package in kept_back if _waits(package, staying, steps)}
        if waiting <= staying:
            return staying - set(held)
        staying |= waiting


def needing_removal(report: PatchReport) -> list[str]:
    """Return the updates that a patch has left only because they remove a package, unless it has warned of them."""
    if report.cautions_of(REPLACEMENT_LEFT):
        return []
    held = {package.name for package in report.left if package.why in ("held", "excluded", "exception")}
    return [package.name for package in report.left if package.needs_only_removal and held.isdisjoint(package.removes)]


def removal_command(names: Sequence[str], vmid: int | str | None, host: str) -> str:
    """Return the command that installs such updates on a guest, or else on the host."""
    target = [str(vmid)] if vmid else [host, "--host"]
    return shlex.join(["nanny-ops", "patch", *target, "--dist-upgrade", "--only", ",".join(names)])


def _waits(package: RemainingPackage, staying: set[str], steps: set[tuple[str, str]]) -> bool:
    if obstacles := {*package.needs, *package.removes}:
        return obstacles <= staying
    # Only apt names obstacles, and only for ten packages. The same old and new version show a common source package,
    # whose parts are updated together.
    return bool(package.version) and (package.old_version, package.version) in steps
