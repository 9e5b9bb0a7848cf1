"""Build the query for each kind of probe and evaluate its result; this module runs nothing."""

import re

from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.package_list import plain
from nanny_ops.protocol.probe import Probe

#: Whether a probe passed, None if unknown, and the reason.
Health = tuple[bool | None, str]

#: Prints the running services of systemd, those of them that start at boot, and the listening ports of a target.
SERVING = """
if command -v systemctl >/dev/null; then
    systemctl list-units --type=service --state=running --no-legend --plain 2>/dev/null | {
        set --
        while read -r unit rest; do
            echo "service $unit"
            set -- "$@" "$unit"
        done
        [ $# = 0 ] || systemctl show --property=Id,UnitFileState -- "$@" 2>/dev/null | while read -r line; do
            case $line in
                Id=*) unit=${line#Id=} ;;
                UnitFileState=enabled*) printf 'boot %s\\n' "$unit" ;;
            esac
        done
    }
fi
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | while read -r slot local remote state rest; do
    [ "$state" = 0A ] && echo "port ${local##*:}"
done
exit 0
"""
#: Time limit of that script in seconds, and maximum size of its output in bytes.
SERVING_SECONDS, SERVING_MAX_OUTPUT = 30, 65_536
#: Services that start and stop by themselves.
_TRANSIENT = re.compile(
    r"(?:apt-daily|apt-news|dnf-|packagekit|unattended|user@|systemd-(?:hostnamed|localed|timedated)|polkit|fwupd)"
)
_LOAD = 'read -r load rest </proc/loadavg && echo "$load" && nproc'
#: Argument: a port in hexadecimal, as the kernel lists it. Prints "listens" if the port is open.
_LISTENS = """
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | while read -r slot local remote state rest; do
    [ "$state" = 0A ] && [ "${local##*:}" = "$1" ] && echo listens
done
exit 0
"""
_FETCH = ("curl", "--silent", "--show-error", "--insecure", "--globoff", "--noproxy", "*", "--include", "--max-time")
#: Maximum number of bytes of a page inside a VM to search.
PAGE = 16_384
#: First of the ephemeral ports that Linux assigns.
_EPHEMERAL = 32768


def build_query(probe: Probe) -> Query:
    """Return the query that runs inside the target for a probe."""
    seconds = probe.timeout_seconds
    match probe.kind:
        case "unit":
            return Query(argv=["systemctl", "is-active", "--", probe.unit], seconds=seconds)
        case "command":
            return Query(argv=probe.argv, seconds=seconds, stream="stderr")
        case "load":
            return Query(argv=["sh", "-c", _LOAD], seconds=seconds)
        case "services":
            return Query(argv=["sh", "-c", SERVING], seconds=SERVING_SECONDS, max_output=SERVING_MAX_OUTPUT)
        case "tcp":
            return Query(argv=["sh", "-c", _LISTENS, "sh", f"{probe.port:04X}"], seconds=seconds)
        case "http":
            return Query(argv=[*_FETCH, str(seconds), "--", url(probe)], seconds=seconds + 1, max_output=PAGE)


def evaluate(probe: Probe, answer: QueryResult, before: list[str] | None) -> Health:
    """Evaluate the result of a probe; ``before`` lists the services and ports before the change."""
    if answer.code is None:
        return unknown(answer.output)
    match probe.kind:
        case "unit":
            return _unit(probe, answer)
        case "command":
            return _command(probe, answer)
        case "load":
            return _load(probe, answer)
        case "services":
            return _services(answer, before)
        case "tcp":
            return (
                "listens" in answer.output,
                "" if "listens" in answer.output else f"Nothing listens on {probe.port}.",
            )
        case "http":
            return _page(probe, answer)


def from_error(message: str) -> Health:
    """Return the health for a network check's error message, which is empty if the check passed."""
    return not message, message


def unknown(reason: str) -> Health:
    """Return an unknown health with its reason."""
    return None, f"Unknown: {reason}"


def parse_services(answer: QueryResult) -> set[str] | None:
    """Parse the output of :data:`SERVING`, without transient services and ephemeral ports."""
    if answer.code != 0 or not answer.complete:
        return None
    services = set()
    for line in answer.output.splitlines():
        kind, _, name = line.partition(" ")
        if kind == "service" and not _TRANSIENT.match(name):
            services.add(plain(name)[:200])
        elif kind == "port" and re.fullmatch("[0-9A-F]{4}", name) and int(name, 16) < _EPHEMERAL:
            services.add(f"port {int(name, 16)}")
    return services


def parse_boot_services(answer: QueryResult) -> list[str]:
    """Return the running services that are enabled; one that was started on demand need not run after a reboot."""
    enabled = {line.removeprefix("boot ") for line in answer.output.splitlines() if line.startswith("boot ")}
    return sorted(enabled.intersection(parse_services(answer) or ()))


def url(probe: Probe) -> str:
    """Return the URL of a page."""
    return probe.url or f"http://{probe.host or '127.0.0.1'}:{probe.port or 80}{probe.path}"


def _unit(probe: Probe, answer: QueryResult) -> Health:
    output = answer.output.strip()[:64]
    if answer.code == 0:
        return True, ""
    return (
        (False, f"{probe.unit} is {output}.")
        if output and not answer.timed_out
        else (None, "systemd does not report its state.")
    )


def _command(probe: Probe, answer: QueryResult) -> Health:
    if answer.timed_out:
        return None, f"The command did not end within {probe.timeout_seconds} s."
    output = answer.output.strip()[:200]
    return (
        answer.code == 0,
        "" if answer.code == 0 else f"The command ended with exit code {answer.code}. {output}".strip(),
    )


def _load(probe: Probe, answer: QueryResult) -> Health:
    """Compare the load per CPU; a container without lxcfs sees the load of its node, but its own CPUs."""
    try:
        load, cpus = answer.output.split()
        each = float(load) / max(1, int(cpus))
    except ValueError:
        return None, "The load cannot be read."
    return each <= probe.most, f"The load per CPU is {each:.2f}; the limit is {probe.most}."


def _services(answer: QueryResult, before: list[str] | None) -> Health:
    now = parse_services(answer)
    if before is None or now is None:
        return None, "The services that ran before, or are running now, are unknown."
    gone = sorted(set(before) - now)
    return not gone, f"No longer running: {', '.join(gone)[:1000]}." if gone else ""


def _page(probe: Probe, answer: QueryResult) -> Health:
    """Evaluate the output of curl, which starts with the HTTP header; exit code 127 means that curl is missing."""
    match = re.match(r"HTTP/\S+ (\d{3})", answer.output)
    if match is None:
        reason = f"curl ended with {answer.code}" if answer.code != 127 else "curl is not installed in the guest"
        return (None if answer.code == 127 else False), f"{url(probe)}: {reason}."
    status, body = int(match[1]), answer.output.partition("\r\n\r\n")[2]
    if (probe.status and status != probe.status) or (not probe.status and status >= 400):
        return False, f"{url(probe)} answered {status}."
    return (True, "") if probe.body in body else (False, f"{url(probe)} does not contain the expected text.")
