"""Servers that the target's programs fail to reach. They are found in logs and sockets, and are never contacted."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources import error_causes, local_servers
from nanny_ops.diagnosis.sources import socket_table as sockets
from nanny_ops.diagnosis.sources.counters import known_time
from nanny_ops.diagnosis.sources.local_servers import server_in
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.packet_rules import outgoing_block
from nanny_ops.diagnosis.sources.process_table import identify, open_files
from nanny_ops.diagnosis.sources.question_focus import focus
from nanny_ops.diagnosis.sources.recent_logs import JOURNAL, journal_lines, logged
from nanny_ops.diagnosis.sources.unit_table import is_failing, is_stopped, is_system, stem, unit_lines, units
from nanny_ops.diagnosis.survey import Survey, optional, shared
from nanny_ops.diagnosis.suspected_changes import is_superseded

MAX_PEERS = 4
#: Name servers have their own probe.
DNS = 53
#: Seconds for which a logged failure counts; a remote server may recover without a trace in the sockets.
LOCAL_AGE, REMOTE_AGE = 600, 120
#: Wider than the errors that prove it, since the probe then looks at the server itself.
_FAILED = (
    f"{error_causes.UNREACHABLE}|refused|timed out|connect.*(fail|time ?out|no such file)"
    "|(fail|could ?n.t|unable).*connect"
)


@dataclass(kw_only=True)
class FailedConnection:
    """A server that a program failed to reach; ``waiting`` counts its unanswered connection attempts."""

    client: str
    unit: str
    peer: str
    local: bool
    reachable: bool
    logged: int = 0
    waiting: int = 0
    error: str = ""
    #: The question is about the client or the server, or about no other service.
    concerned: bool = False
    #: What listens in its place.
    instead: str = ""
    #: The unit that is to serve the address and is stopped, or has failed.
    stopped_units: str = ""
    failed_units: str = ""
    #: Stopped units that nothing ties to the address.
    other_units: str = ""
    blocking_rule: str = ""
    hosts_entry: str = ""


def failed_connections(survey: Survey) -> Iterator[FailedConnection]:
    """Measure the servers in logged errors, then those that leave attempts unanswered in two steps."""
    logged_errors, attempts = _logged_errors(survey), _attempts(survey)
    hosts = survey.run("cat /etc/hosts").lines if logged_errors else []
    for (host, port), lines in logged_errors.items():
        entry = next((line for line in hosts if host in line.partition("#")[0].split()), "")
        address = entry.split()[0] if entry else host
        unit = _unit_of(survey, lines[0])
        measure = _measure(survey, unit or lines[0].source, unit or lines[0].source, address, port)
        recent = (lines[0].age or 0) <= (LOCAL_AGE if measure.local else REMOTE_AGE)
        if recent and not is_superseded(survey, lines[0]):
            measure.logged, measure.error = len(lines), str(lines[0])
            measure.waiting = len(attempts.get((address, port), []))
            # nginx tries each address of localhost, and logs the one that fails.
            measure.reachable |= (
                measure.local and address == "::1" and "upstream" in lines[0].text and bool(measure.instead)
            )
            measure.hosts_entry = "" if measure.local else entry
            attempts = {key: inodes for key, inodes in attempts.items() if key != (address, port)}
            yield measure
    every = "|".join(inodes[0] for inodes in attempts.values())
    owners = {name[8:-1]: pid for pid, _, name in (open_files(survey, f"socket:.({every})]$") if every else [])}
    for (address, port), inodes in attempts.items():
        label, unit = identify(survey, owners.get(inodes[0]))
        measure = _measure(survey, label or "A program", unit or label, address, port)
        measure.waiting = len(inodes)
        yield measure


def _logged_errors(survey: Survey) -> dict[tuple[str, int], list[LogLine]]:
    """Return the messages by server, the latest first."""
    journal = survey.run(f"{JOURNAL} --since=-10min -n 3000 | grep -a -i -E '{_FAILED}' | tail -n 60 | cut -c 1-400")
    lines = [line for line in logged(survey, _FAILED) if line.source.startswith("/")]
    lines += [
        line for line in reversed(journal_lines(journal, known_time(survey))) if not line.source.startswith("nanny")
    ]
    by_server: dict[tuple[str, int], list[LogLine]] = {}
    for line in lines:
        if (server := server_in(line.text)) and server[1] != DNS:
            by_server.setdefault(server, []).append(line)
    return dict(sorted(by_server.items(), key=lambda item: -len(item[1]))[:MAX_PEERS])


@shared
def _attempts(survey: Survey) -> dict[tuple[str, int], list[str]]:
    """Return the inodes of sockets that wait for an answer, by a server for which some already waited a step ago."""
    earlier = {(peer.address, peer.port) for peer in sockets.peers(survey) if peer.state == sockets.SYN_SENT}
    if not earlier:
        return {}
    output = survey.run("grep -s -h -E ':[0-9A-F]{4} 02 ' /proc/net/tcp /proc/net/tcp6 | head -n 100")
    attempts: dict[tuple[str, int], list[str]] = {}
    for host, port, inode in output.findall(r"^ *\d+: \S+ (\w+):(\w+) 02(?: +\S+){5} +(\d+)"):
        if (server := (sockets.address_of(host), int(port, 16))) in earlier:
            attempts.setdefault(server, []).append(inode)
    return dict(list(attempts.items())[:MAX_PEERS])


def _unit_of(survey: Survey, line: LogLine) -> str:
    """Return the service that logged a line; a script logs under the name of its interpreter."""
    services = optional(units, survey) or []
    failing = [unit["Id"] for unit in services if is_failing(unit) or int(unit.get("NRestarts") or 0)][:MAX_PEERS]
    names = {stem(part) for part in line.source.split("/")[-2:]}
    named = (unit["Id"] for unit in services if stem(unit["Id"]) in names)
    quoted = (name for name in failing if any(own.text == line.text for own in unit_lines(survey, name)))
    return next(named, "") or next(quoted, "")


def _measure(survey: Survey, client: str, unit: str, address: str, port: int) -> FailedConnection:
    local = local_servers.is_local(survey, (address, port))
    peer = sockets.endpoint(address, port) if port else address
    measure = FailedConnection(client=client, unit=unit, peer=peer, local=local, reachable=False)
    asked = focus(survey)
    names = [part for part in unit.split("/")[-2:] if part]
    # An application that the question calls by another name may be behind the site.
    measure.concerned = asked.open or port in asked.ports or any(map(asked.covers, names))
    measure.concerned |= asked.web and not is_system(names[-1] if names else "")
    measure.concerned |= any(
        re.fullmatch(local_servers.USUAL_PORTS.get(port, "(?!)"), stem(name)) for name in (*asked.units, *asked.unused)
    )
    if not local:
        local_servers.request(survey)[1].require_whole()  # else the address may be one of its own
        # The address of a name is unknown, so any connection to its port shows that the server may be back.
        known = re.fullmatch(r"[\d.]+|.*:.*", address)
        same = [p for p in sockets.peers(survey) if p.port == port and (p.address == address or not known)]
        measure.reachable = any(peer.state != sockets.SYN_SENT for peer in same)
        measure.blocking_rule = outgoing_block(survey, "tcp", address, port)
        return measure
    measure.reachable = local_servers.listens(survey, (address, port))
    measure.instead = ", ".join(map(local_servers.written, local_servers.instead(survey, (address, port))))
    server = local_servers.idle_server(survey, (address, port))
    if server and server["Id"] != unit:
        measure.failed_units = server["Id"] if is_failing(server) else ""
        measure.stopped_units = server["Id"] if is_stopped(server) else ""
    else:
        others = [other["Id"] for other in optional(units, survey) or [] if is_stopped(other)]
        measure.other_units = ", ".join(name for name in others if name != unit and not is_system(name))
    return measure


PROBES = (
    Probe(
        "failed_connection",
        "outgoing connections",
        FailedConnection,
        failed_connections,
        absent="none keeps failing",
        relies_on=("logs",),
    ),
)
