"""Make the checks of a readiness report; their texts hold names from the target, so they are cleaned and cut."""

from collections.abc import Iterable

from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.readiness import MAX_TEXT, Check, Level
from nanny_ops.protocol.release_upgrade import REPAIRS
from nanny_ops.protocol.text.plural import first_of


def found(name: str, level: Level, text: str, remedy: str, *, after: bool = False) -> Check:
    """Return a check."""
    return Check(name=name, level=level, text=plain(text)[:MAX_TEXT], remedy=plain(remedy)[:MAX_TEXT], after=after)


def repair(deed: str, override: str = "") -> str:
    """Return the remedy for what can be done only once the new packages are there; ``deed`` follows "a script that"."""
    option = f" with '--override {override}'" if override else ""
    return (
        f"Put an executable script into {REPAIRS} in the guest that {deed}. It runs as root after the installation, "
        f"before the reboot and the health check, and may run twice. Then upgrade{option}. '--rehearse' "
        "tries the script on a clone of a container first; with '--wait-for-repair 4h' an upgrade that fails waits, "
        "so that you can do the same by hand."
    )


def listed(names: Iterable[object]) -> str:
    """Return the first few of some names, sorted."""
    return first_of(sorted({str(name)[:200] for name in names}), 6)
