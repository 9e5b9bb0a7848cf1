"""The node in its cluster: quorum, corosync, the services of Proxmox VE, the last boot and the clock."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources.counters import extract, known_time, now
from nanny_ops.diagnosis.sources.process_table import owns_kernel
from nanny_ops.diagnosis.sources.proxmox_api import NODE, listing
from nanny_ops.diagnosis.sources.recent_logs import JOURNAL, journal_lines, last_logged
from nanny_ops.diagnosis.sources.socket_table import is_loopback
from nanny_ops.diagnosis.sources.unit_table import Unit, is_described, stem, units
from nanny_ops.diagnosis.survey import Survey, Unchecked, optional
from nanny_ops.diagnosis.topics import is_bygone

_SERVICES = ("pve-cluster", "pvedaemon", "pveproxy", "pvestatd")


@dataclass(kw_only=True)
class Quorum:
    """The members of the cluster as this node sees them."""

    cluster: str
    quorate: bool
    nodes: int
    online: int
    offline: str


@dataclass(kw_only=True)
class Corosync:
    """What corosync logged in the last hour; ``link`` is the one that went down most often."""

    link: str
    link_losses: int
    token_losses: int
    retransmits: int


@dataclass(kw_only=True)
class ProxmoxService:
    """A service that the web interface needs; ``loopback_name`` is a host name that has only a loopback address."""

    unit: str
    state: str
    loopback_name: str
    error: str


@dataclass(kw_only=True)
class PreviousBoot:
    """How the journal of the previous boot ends."""

    age: Seconds | None
    clean: bool
    fencing: str
    nic_hang: str
    last_line: str
    #: It was hours ago, and the question is about something else.
    bygone: bool


@dataclass(kw_only=True)
class Clock:
    """The clock's offset from a ``reference``: its time source, or the node."""

    reference: str
    offset: Seconds | None = None
    synchronized: bool | None = None


def quorum(survey: Survey) -> Iterator[Quorum]:
    """Measure the cluster, if the node is in one."""
    rows = listing(survey, "/cluster/status")
    nodes = [row for row in rows if row["type"] == "node"]
    offline = sorted(row["name"] for row in nodes if not row.get("online"))
    for row in rows:
        if row["type"] == "cluster":
            yield Quorum(
                cluster=row["name"],
                quorate=bool(row.get("quorate")),
                nodes=len(nodes),
                online=len(nodes) - len(offline),
                offline=", ".join(offline),
            )


def corosync(survey: Survey) -> Iterator[Corosync]:
    """Count corosync's logged errors, if it logged anything."""
    output = survey.run(f"{JOURNAL} -t corosync --since=-1h -n 400 | cut -c 1-150")
    if not output.missing and output.require(any_status=True).findall(r"^\d+\.\d+ "):
        losses = Counter(output.findall(r"host: (\d+) link: (\d+) is down")).most_common(1)
        yield Corosync(
            link="link {1} to node {0}".format(*losses[0][0]) if losses else "",
            link_losses=losses[0][1] if losses else 0,
            token_losses=len(output.findall("Token has not been received")),
            retransmits=len(output.findall("Retransmit List")),
        )


def proxmox_services(survey: Survey) -> Iterator[ProxmoxService]:
    """Measure the services by systemd, since the API needs them, and by the API where systemd is not readable."""
    loaded = optional(units, survey) or []
    installed = [unit for unit in loaded if unit.get("UnitFileState")] if all(map(is_described, loaded)) else []
    states = {stem(unit["Id"]): _state(unit) for unit in installed if stem(unit["Id"]) in _SERVICES}
    states = states or {row["name"]: row.get("active-state", "") for row in listing(survey, f"{NODE}/services")}
    for name in _SERVICES:
        if name in states:
            if states[name] not in {"active", "inactive", "failed", "started on demand"}:
                survey.skip(f"{name} is {states[name] or 'in an unknown state'}")
            yield ProxmoxService(
                unit=f"{name}.service",
                state=states[name],
                loopback_name=_loopback_name(survey) if states[name] != "active" and name == "pve-cluster" else "",
                error=last_logged(survey, r"\[main\] crit|failed to (load|use) local")
                if states[name] != "active"
                else "",
            )


def _state(unit: Unit) -> str:
    return "started on demand" if unit["ActiveState"] == "inactive" and unit.get("TriggeredBy") else unit["ActiveState"]


def _loopback_name(survey: Survey) -> str:
    hosts, name = survey.run("cat /etc/hosts"), survey.run("uname -n").text.strip()
    addresses = [words[0] for line in hosts.lines if name in (words := line.partition("#")[0].split())]
    return name if addresses and all(map(is_loopback, addresses)) else ""


def previous_boot(survey: Survey) -> Iterator[PreviousBoot]:
    """Measure whether the machine was shut down cleanly."""
    output = survey.run(f"{JOURNAL} -b -1 -n 80 | cut -c 1-300")
    lines = journal_lines(output.require_whole(), known_time(survey))  # the shutdown is in its last lines
    if not lines:
        raise Unchecked("there is no journal of the previous boot")
    text = "\n".join(map(str, lines))
    yield PreviousBoot(
        age=lines[-1].age,
        clean=bool(
            re.search(r"Journal stopped|systemd-shutdown|Reached target.*(System (Reboot|Power)|Unmount All)", text)
        ),
        fencing=extract(r"^(watchdog-mux: .*expire.*|pve-ha-\w+: .*lost_(?:agent|manager)_lock.*)$", text),
        nic_hang=extract(r"(\S+): Detected Hardware Unit Hang", text),
        last_line=str(lines[-1]),
        bygone=is_bygone(survey.question, lines[-1].age, "boots", "network"),
    )


def clock(survey: Survey) -> Iterator[Clock]:
    """Measure the clock by chrony or systemd; a virtual machine's is also compared with its node's."""
    chrony = survey.run("chronyc tracking")
    if survey.scope.type == "vm":
        # The node reads its clock before and after the guest does, so slow commands do not look like an offset.
        with survey.part():
            before = now(survey, "node")
            own = int(survey.run("date +%s").require().text)
            after = int(survey.run("date +%s", "node").require().text)
            yield Clock(reference="the node", offset=max(0, before - own, own - after))
    if offset := extract(r"^System time *: ([\d.]+) seconds", chrony.text):
        source = extract(r"^Reference ID.*\((.+)\)", chrony.text) or "its time source"
        yield Clock(reference=source, offset=float(offset), synchronized="Not synchronised" not in chrony.text)
    elif survey.scope.type == "node":
        if not owns_kernel(survey):
            raise Unchecked("this machine is a container; investigate its host")
        state = survey.run("timedatectl show").require()
        yield Clock(reference="its time source", synchronized="NTPSynchronized=yes" in state.text)


PROBES = (
    Probe("quorum", "cluster", Quorum, quorum, normal="quorate, {online} of {nodes} nodes online"),
    Probe("corosync", "corosync", Corosync, corosync, targets=("node",), normal="{link_losses} link losses in an hour"),
    Probe(
        "proxmox_service",
        "Proxmox VE services",
        ProxmoxService,
        proxmox_services,
        targets=("node",),
        normal="{unit} {state}",
    ),
    Probe(
        "previous_boot", "previous boot", PreviousBoot, previous_boot, targets=("node", "vm"), normal="ended {age} ago"
    ),
    Probe("clock", "clock", Clock, clock, targets=("node", "vm"), normal="in step with {reference}"),
)
