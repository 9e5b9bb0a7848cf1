"""Probes as people type them, such as ``tcp:5432``."""

import re
import shlex
from typing import Any

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.probe import Probe

FORMS = "unit:NAME, tcp:[HOST:]PORT, http:URL, http:URL=STATUS, check:NAME, command:WORDS, load:MOST or services"


def parse(text: str) -> dict[str, Any]:
    """Read one probe; a URL needs no kind before it. Raises SettingsError."""
    kind, _, rest = text.partition(":")
    if text.startswith(("http://", "https://")):
        kind, rest = "http", text
    try:
        match kind:
            case "unit" | "check":
                return {"kind": kind, "unit": rest}
            case "tcp":
                host, _, port = rest.rpartition(":")
                return {"kind": kind, "host": host, "port": int(port)}
            case "http":
                url, status = _with_status(rest)
                return {"kind": kind, "url": url, **({"status": status} if status else {})}
            case "command":
                return {"kind": kind, "argv": shlex.split(rest)}
            case "load":
                return {"kind": kind, "most": float(rest)}
            case "services":
                return {"kind": kind}
    except ValueError:
        raise SettingsError(f"'{text}' is not a probe; write {FORMS}.") from None
    raise SettingsError(f"'{text}' is not a probe; write {FORMS}.")


def subject(probe: Probe) -> str:
    """Return what follows the colon; a probe's time limit and the text that a page must contain have no place there."""
    url = probe.url or f"http://{probe.host or 'localhost'}:{probe.port}{probe.path}"
    return {
        "unit": probe.unit,
        "check": probe.unit,
        "tcp": f"{probe.host}:{probe.port}" if probe.host else str(probe.port),
        "http": f"{url}={probe.status}" if probe.status else url,
        "command": shlex.join(probe.argv),
        "load": f"{probe.most:g}",
    }.get(probe.kind, "")


def _with_status(text: str) -> tuple[str, int]:
    url, equals, status = text.rpartition("=")
    return (url, int(status)) if equals and re.fullmatch(r"[1-5]\d\d", status) else (text, 0)
