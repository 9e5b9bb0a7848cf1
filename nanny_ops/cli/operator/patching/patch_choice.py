"""Parse options of ``nanny-ops patch run`` into fields of an order: targets, hooks, probes."""

import re
import sys
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic import careful

#: Separators; none of them occurs in a name of a package, guest, tag, pool or node.
_SEPARATORS = re.compile(r"""[\s,;"'\ufeff]+""")
RANGE = re.compile(r"\d+-\d+")
FAILURES = ("must-succeed", "ignore", "always")
#: Fields with a careful default whose option has another name.
_OPTIONS = {"mode": "apply", "probes": "probe", "rings": "ring"}


def split_values(given: Iterable[str] | None) -> list[str]:
    """Return the values of a repeatable option; each may be a list, as copied from a spreadsheet or a file."""
    return [word for text in given or () for word in _SEPARATORS.split(text) if word]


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


def for_careful(fields: Mapping[str, Any], typed: Collection[str]) -> dict[str, Any]:
    """Return the fields of an order or rollout, except those that have a careful default and were not typed."""
    defaults = careful.POLICY | careful.ROLLOUT
    return {name: value for name, value in fields.items() if name not in defaults or _OPTIONS.get(name, name) in typed}


def warn_if_unprotected(order: Mapping[str, Any], remedy: str = "--careful") -> None:
    """Say on stderr that an order installs without a snapshot or backup, if it does."""
    if careful.lacks_protection(order.get("mode", ""), order.get("protect", "none")):
        advice = f" With {remedy} a guest gets a snapshot, and is rolled back if a service fails." if remedy else ""
        print(f"{careful.NO_PROTECTION}{advice}", file=sys.stderr)


def explain(select: Mapping[str, Any], order: Mapping[str, Any]) -> None:
    """Say on stderr what the options mean that are often taken for something else."""
    if select.get("nodes") and not select.get("kinds"):
        nodes = select["nodes"]
        print(
            f"--node selects the guests on {', '.join(nodes)}. For the node itself add --kind host, or move its guests "
            f"away first with: nanny-ops node patch {' '.join(nodes)}",
            file=sys.stderr,
        )
    if (
        select.get("updates") == "security"
        and order["mode"] == "apply"
        and not (order["security_only"] or order["only"])
    ):
        print(
            "--security-updates selects the targets that have security updates, and all their updates are installed. "
            "To install only security updates, give --security-only.",
            file=sys.stderr,
        )


def hook(stage: str, text: str) -> dict[str, Any]:
    """Read ``SCRIPT`` or ``SCRIPT:ignore``. Raises SettingsError."""
    script, colon, failure = text.partition(":")
    if colon and failure not in FAILURES:
        raise SettingsError(f"'{text}': after the colon write one of {', '.join(FAILURES)}.")
    return {"stage": stage, "script_id": script, "on_failure": failure or "must-succeed"}
