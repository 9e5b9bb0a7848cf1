"""What the probes of a job may ask. Nobody signs a probe, so none may carry content to a server."""

from urllib.parse import urlsplit

from nanny_ops.protocol.probe import MAX_PROBE_TIMEOUT, Probe

MAX_PORT = 65535


def problem(probe: Probe) -> str:
    """Return why a probe is not made; empty if it may be."""
    if not 1 <= probe.timeout_seconds <= MAX_PROBE_TIMEOUT or not 0 <= probe.port <= MAX_PORT:
        return "A probe's time limit or port is out of bounds."
    if any("\0" in text for text in (probe.unit, probe.host, probe.url, probe.path)):
        return "A probe contains a NUL character."
    # In a virtual machine curl fetches the page, and with a scheme such as gopher it sends any bytes to any port.
    if probe.url and _scheme(probe.url) not in ("http", "https"):
        return "A probe's URL must begin with http:// or https://."
    return ""


def _scheme(url: str) -> str:
    try:
        return urlsplit(url).scheme
    except ValueError:  # brackets that are not closed
        return ""
