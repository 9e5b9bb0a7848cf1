"""The updates that a package manager keeps back only because other packages stay as they are."""

from collections.abc import Collection, Sequence

from nanny_ops.protocol.patch_report import RemainingPackage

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


def _waits(package: RemainingPackage, staying: set[str], steps: set[tuple[str, str]]) -> bool:
    if obstacles := {*package.needs, *package.removes}:
        return obstacles <= staying
    # Only apt names obstacles, and only for ten packages. The same old and new version show a common source package,
    # whose parts are updated together.
    return bool(package.version) and (package.old_version, package.version) in steps
