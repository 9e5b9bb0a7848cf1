"""Pins, which keep harmful versions and held packages from a target's own updates.

Orders and reports write the pin of a version as ``name=version``, and that of a hold as its name or pattern.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Annotated

from annotated_types import MaxLen, MinLen

from nanny_ops.protocol.order import OUTPUT_CAP

#: It keeps the name that it had when it served only downgrades, since guests have such files.
PIN_FILE = "/etc/apt/preferences.d/00-nanny-ops-downgrades"
#: The record of ``patch_scripts/recorded_pins.sh``, which dnf, zypper and apk have instead.
PIN_RECORD = "/var/lib/nanny-ops-pins"
BY_HAND = f"delete {PIN_FILE} there; without apt, run 'sh {PIN_RECORD}'"
MAX_PINS = 1000
_EXACT = re.compile(r"[A-Za-z0-9][A-Za-z0-9+._-]{0,119}(:[a-z0-9-]{1,16})?=[0-9][A-Za-z0-9._+:~^-]{0,99}")
_PATTERN = re.compile(r"[A-Za-z0-9*?][A-Za-z0-9*?+._:-]{0,254}")
_HOLD = re.compile(rf"hold ({_PATTERN.pattern}) (pinned|unpinned)")


@dataclass(frozen=True, kw_only=True)
class UnpinRequest:
    """Request that the pins of a host, or with ``vmid`` of a guest, follow the holds; obsolete pins are removed."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    vmid: Annotated[str, MaxLen(64)] | int = ""
    #: When it expires if its agent has not started it.
    expires_at: Annotated[str, MaxLen(64)] = ""


def as_pin(name: str, version: str) -> str:
    """Return the pin of a version."""
    return f"{name}={version}"


def is_exact(pin: str) -> bool:
    """Return whether a text names one version of one package; a package manager would also take patterns."""
    return _EXACT.fullmatch(pin) is not None


def is_pattern(text: str) -> bool:
    """Return whether a text is the name or pattern of a hold, and so cannot add a field to apt's preferences."""
    return _PATTERN.fullmatch(text) is not None


def as_output(pins: Iterable[str], holds: Mapping[str, bool] | None = None) -> str:
    """Return the ``output`` of a rollback or a pin update: one pin or hold on each line, as many as fit."""
    states = [f"hold {pattern} {'pinned' if is_obeyed else 'unpinned'}" for pattern, is_obeyed in (holds or {}).items()]
    text = "".join(f"{line}\n" for line in (*states, *pins))[:OUTPUT_CAP]
    return text[: text.rfind("\n") + 1]


def from_output(output: str) -> list[str]:
    """Return the pins in such an output, sorted."""
    return sorted(filter(is_exact, output.splitlines()))[:MAX_PINS]


def holds_from_output(output: str) -> dict[str, bool]:
    """Return the holds in such an output, each with whether the package manager obeys it."""
    found = [match for line in output.splitlines() if (match := _HOLD.fullmatch(line))]
    return {match[1]: match[2] == "pinned" for match in found[:MAX_PINS]}
