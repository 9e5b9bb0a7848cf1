"""Say which package keeps an update back, and why that one stays as it is."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nanny_ops.protocol.logic.patch_facts import why_skipped
from nanny_ops.protocol.patch_report import RemainingPackage

#: Characters of a reason, and of a hold's reason within it.
MAX_REASON, MAX_QUOTED = 500, 120


def explained(left: Sequence[RemainingPackage]) -> list[RemainingPackage]:
    """Return the packages that a run has left, with a reason for each whose obstacles its script has named."""
    by_name = {package.name: package for package in left}
    return [replace(one, reason=_reason(one, by_name)) for one in left]


def _reason(package: RemainingPackage, left: Mapping[str, RemainingPackage]) -> str:
    if package.pinned_by and package.why == "pinned":
        return f"{package.pinned_by} keeps this version out."
    if not (package.needs or package.removes):
        return package.reason
    parts = [f"needs {name}, which {_state(left.get(name))}" for name in package.needs]
    if package.removes:
        parts.append(f"would remove {', '.join(package.removes)}, which requires --dist-upgrade")
    return f"It {', and '.join(parts)}."[:MAX_REASON]


def _state(needed: RemainingPackage | None) -> str:
    if needed is None:
        return "no repository offers in a fitting version, or a pin keeps away"
    if needed.why == "held":  # only the script for apt names obstacles
        return "is held with apt-mark"
    if needed.why == "exception":
        return f"is on hold in nanny-ops ({needed.reason[:MAX_QUOTED].rstrip('.')})"
    if needed.why in {"pinned", "excluded"}:
        return f"is {why_skipped(needed.why)}"
    return f"is skipped too ({why_skipped(needed.why)})"
