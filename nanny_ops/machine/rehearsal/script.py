"""The arguments of a rehearsed job's script: for the clone, and for what the clone has got."""

from collections.abc import Sequence

from nanny_ops.machine.targets.script_run import RunResult, packages_or_none
from nanny_ops.protocol.patch_order import VersionLimit

_OF_LIMIT = ("--versions=", "--untested=", "--if-gone=", "--if-untested=")
#: The clone is rebooted instead, and nobody reads its list of packages.
_NOT_FOR_CLONES = ("--restart-services", "--restart-except=", "--restart-also=", "--inventory=")


def versions(result: RunResult) -> dict[str, str]:
    """Return the version of each package that a run has installed or downloaded."""
    packages = packages_or_none(result.done.stdout) if result.done else None
    return {package.name: package.version for package in packages or () if package.version}


def limited(argv: Sequence[str], allowed: dict[str, str]) -> list[str]:
    """Return a patch's arguments with these versions in place of its own limit; if one is gone, nothing is changed."""
    entries = sorted({f"{name.partition(':')[0]}={version}" for name, version in allowed.items()})
    return [
        *(word for word in argv if not word.startswith(_OF_LIMIT)),
        *VersionLimit(versions=entries, if_gone="halt").argv(),
    ]


def for_clone(argv: Sequence[str]) -> list[str]:
    """Return a job's arguments without those that concern only the original."""
    return [word for word in argv if not word.startswith(_NOT_FOR_CLONES)]
