"""Parse the values of options into fields of a request: lists, guests and hooks."""

import re
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.errors import SettingsError

RANGE = re.compile(r"\d+-\d+")
FAILURES = ("must-succeed", "ignore", "always")


def numbers(given: Iterable[str] | None) -> dict[str, Any]:
    """Return ``vmids`` and ``ranges`` of texts such as ``100`` and ``100-120``. Raises SettingsError."""
    found: dict[str, Any] = {"vmids": [], "ranges": []}
    for word in split_values(given):
        if RANGE.fullmatch(word):
            found["ranges"].append(word)
        elif word.isdecimal():
            found["vmids"].append(int(word))
        else:
            raise SettingsError(f"'{word}' is not a guest ID or a range; write 100 or 100-120.")
    return {name: value for name, value in found.items() if value}


def numbers_and_names(guests: Iterable[str] | None) -> tuple[list[str], list[str]]:
    """Split the values of ``--guest`` into VMIDs with their ranges, and names with their patterns."""
    words = split_values(guests)
    numeric = [word for word in words if word.isdecimal() or RANGE.fullmatch(word)]
    return numeric, [word for word in words if word not in numeric]


def explain(select: Mapping[str, Any], policy: Mapping[str, Any], *, installs: bool = True) -> None:
    """Say on stderr what the options mean that are often taken for something else."""
    if select.get("nodes") and not select.get("kinds"):
        nodes = select["nodes"]
        print(
            f"--node selects the guests on {', '.join(nodes)}. For the node itself add --kind host, or move its guests "
            f"away first with: nanny-ops node patch {' '.join(nodes)}",
            file=sys.stderr,
        )
    if select.get("updates") == "security" and installs and not (policy.get("security_only") or policy.get("only")):
        print(
            "--updates security selects the targets that have security updates, and all their updates are installed. "
            "To install only security updates, give --security-only.",
            file=sys.stderr,
        )


def hook(stage: str, text: str) -> dict[str, Any]:
    """Read ``SCRIPT`` or ``SCRIPT:ignore``. Raises SettingsError."""
    script, colon, failure = text.partition(":")
    if colon and failure not in FAILURES:
        raise SettingsError(f"'{text}': after the colon write one of {', '.join(FAILURES)}.")
    return {"stage": stage, "script_id": script, "on_failure": failure or "must-succeed"}
