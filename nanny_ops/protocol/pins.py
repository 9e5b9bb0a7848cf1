"""Pins, which keep harmful versions from a target's own apt. Orders and reports write one as ``name=version``."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Annotated

from annotated_types import MaxLen, MinLen

from nanny_ops.protocol.order import OUTPUT_CAP

#: It keeps the name that it had when it served only downgrades, since guests have such files.
PIN_FILE = "/etc/apt/preferences.d/00-nanny-ops-downgrades"
MAX_PINS = 1000
_EXACT = re.compile(r"[a-z0-9][a-z0-9+.-]{0,119}(:[a-z0-9-]{1,16})?=[0-9][A-Za-z0-9.+:~-]{0,99}")


@dataclass(frozen=True, kw_only=True)
class UnpinRequest:
    """Request the removal of the pins that no hold needs, from a host or with ``vmid`` from a guest."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    vmid: Annotated[str, MaxLen(64)] | int = ""
    #: When it expires if its agent has not started it.
    expires_at: Annotated[str, MaxLen(64)] = ""


def as_pin(name: str, version: str) -> str:
    """Return the pin of a version."""
    return f"{name}={version}"


def is_exact(pin: str) -> bool:
    """Return whether a text names one version of one Debian package; apt would also take patterns."""
    return _EXACT.fullmatch(pin) is not None


def as_output(pins: Iterable[str]) -> str:
    """Return the ``output`` of a rollback or a pin removal: one pin on each line, as many as fit."""
    text = "".join(f"{pin}\n" for pin in pins)[:OUTPUT_CAP]
    return text[: text.rfind("\n") + 1]


def from_output(output: str) -> list[str]:
    """Return the pins in such an output, sorted."""
    return sorted(filter(is_exact, output.splitlines()))[:MAX_PINS]
