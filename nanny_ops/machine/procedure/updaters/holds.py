"""The packages that an updater must leave as they are."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from itertools import pairwise

from nanny_ops.protocol.patch_report import RemainingPackage

#: Why the script leaves an update without any decision of the order or of the admin.
_NOT_DECIDED = ("kept_back", "phased", "not_fetched", "not_upgradable", "pinned")
#: No character of these can begin another line or field of apt's preferences.
_PATTERN = re.compile(r"[A-Za-z0-9_*?][A-Za-z0-9_.+@*?-]*")
_VERSION = re.compile(r"[A-Za-z0-9_.+:~^-]+")


@dataclass(frozen=True)
class Holds:
    """The order's exclusions, and the installed version of each package that is to stay."""

    patterns: list[str]
    staying: dict[str, str]

    def preferences(self) -> str:
        """Return apt's preferences. The installed version stays a candidate, so that asking for it is no error."""
        pins = [(name, version, 1001) for name, version in self.staying.items()]
        pins += [(name, "*", -1) for name in dict.fromkeys([*self.staying, *self.patterns])]
        return "".join(
            f"Package: {name}:any\nPin: version {version}\nPin-Priority: {priority}\n\n"
            for name, version, priority in pins
        )

    def broken(self, packages: Mapping[str, str]) -> list[str]:
        """Return the excluded packages that have another version now, or none."""
        changed = [name for name, version in self.staying.items() if packages.get(name) != version]
        return [name for name in changed if any(fnmatchcase(name, pattern) for pattern in self.patterns)]


def of(argv: Sequence[str], left: Sequence[RemainingPackage], installed: Mapping[str, str]) -> Holds:
    """Return the holds of a job, from the arguments of its script and the updates that the script has left.

    Those updates stand for every limit of the order, such as ``--security-only`` or the tested versions of a rollout.
    """
    values = [word.removeprefix("--exclude=") for word in argv if word.startswith("--exclude=")]
    values += [value for option, value in pairwise(argv) if option == "--exclude"]
    entries = [entry.partition(":")[0] for value in values for entry in value.split(",")]
    patterns = list(filter(_PATTERN.fullmatch, entries))
    decided = {package.name.partition(":")[0] for package in left if package.why not in _NOT_DECIDED}
    staying = {}
    for name, version in installed.items():
        is_held = name in decided or any(fnmatchcase(name, pattern) for pattern in patterns)
        if is_held and _PATTERN.fullmatch(name) and _VERSION.fullmatch(version):
            staying[name] = version
    return Holds(patterns, staying)
