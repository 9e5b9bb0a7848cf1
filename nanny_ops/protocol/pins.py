"""Pins, which keep harmful versions from a target's own apt. Orders and reports write one as ``name=version``."""

import re

#: It keeps the name that it had when it served only downgrades, since guests have such files.
PIN_FILE = "/etc/apt/preferences.d/00-nanny-ops-downgrades"
MAX_PINS = 1000
_EXACT = re.compile(r"[a-z0-9][a-z0-9+.-]{0,119}(:[a-z0-9-]{1,16})?=[0-9][A-Za-z0-9.+:~-]{0,99}")


def as_pin(name: str, version: str) -> str:
    """Return the pin of a version."""
    return f"{name}={version}"


def is_exact(pin: str) -> bool:
    """Return whether a text names one version of one Debian package; apt would also take patterns."""
    return _EXACT.fullmatch(pin) is not None
