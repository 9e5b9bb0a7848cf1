"""What the target served in its last good state, and no longer serves or serves differently."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds, format_value
from nanny_ops.diagnosis.profile import Change, Item
from nanny_ops.diagnosis.profile_history import Entry
from nanny_ops.diagnosis.sources import proxy_routes, unit_table
from nanny_ops.diagnosis.sources.last_good_state import Comparison, comparison
from nanny_ops.diagnosis.sources.question_focus import focus, is_named
from nanny_ops.diagnosis.sources.recent_logs import DAY, logged
from nanny_ops.diagnosis.survey import Survey
from nanny_ops.diagnosis.suspected_changes import is_superseded
from nanny_ops.protocol.diagnosis import TimelineEntry
from nanny_ops.protocol.text import clock

MAX_CHANGES, MAX_IN_TIMELINE = 20, 4
#: Seconds for which a loss can explain a question that names nothing; weekly checks must suffice.
RECENT = 8 * DAY
_CANNOT_CONNECT = (
    r"refused|no such file|(?:fail|could ?n.t|can.?t|cannot|unable|error).*connect|connect.*(?:fail|error)"
)


@dataclass(kw_only=True)
class StateChange:
    """A difference from the last good state; ``kind`` and ``how`` are those of a patch's ``service_changes``."""

    kind: str
    how: str
    change: str
    lost: bool = False
    #: Its service, if that is still installed, and whether it is enabled, disabled, masked or removed.
    unit: str = ""
    setting: str = ""
    #: The age of the last profile that had it, and of the first that had not.
    last_seen: Seconds | None = None
    first_missed: Seconds | None = None
    named: bool = False
    #: A line in which another program fails to reach it.
    error: str = ""
    #: A page that a probe names and that has become worse.
    page: str = ""
    #: The question or a symptom points to it.
    fits: bool = False
    #: What else has changed.
    others: str = ""


def state_changes(survey: Survey) -> Iterator[StateChange]:
    """Measure each difference that may explain something, and put the first of all into the timeline."""
    known = comparison(survey)
    steady = [(change, entry) for change, entry in known.changes if entry is None or entry.steady]
    found = [(_measure(survey, known, change, entry), change, entry) for change, entry in steady[:MAX_CHANGES]]
    found.sort(key=lambda one: (not one[0].fits, not one[0].named))
    survey.timeline += [_to_timeline(known, measure, entry) for measure, _, entry in found if entry][:MAX_IN_TIMELINE]
    for measure, change, _ in found:
        # The probe "service" has the error of a failed or stopped service, and shows since when it is down.
        unit = unit_table.installed(survey).get(change.item.name)
        is_down = change.how == "failed" or (unit is not None and change.lost and unit_table.is_stopped(unit))
        if not is_down and (change.how != "replaced" or measure.named or measure.error):
            yield measure
    if not any(change.lost for change, _ in known.changes):
        age = format_value(known.age(known.history.first), "seconds")
        yield StateChange(kind="profile", how="same", change=f"nothing is lost that the profiles of the last {age} had")


def _to_timeline(known: Comparison, measure: StateChange, entry: Entry) -> TimelineEntry:
    at = entry.missed or known.at
    text = f"{measure.change} (last good {format_value((at - entry.last).total_seconds(), 'seconds')} earlier)"
    return TimelineEntry(at=clock.stamp(at), kind="state", text=text, related=measure.fits or measure.named)


def _measure(survey: Survey, known: Comparison, change: Change, entry: Entry | None) -> StateChange:
    item, asked = change.item, focus(survey)
    last_seen = known.age(entry.last) if entry else None
    unit = unit_table.installed(survey).get(item.name if item.kind in {"service", "timer"} else item.unit)
    page = next((other.text for other, _ in known.changes if other.item.kind == "page" and other.lost), "")
    named, error = _is_asked(survey, change), _error(survey, change, last_seen)
    recent = last_seen is not None and last_seen < RECENT
    # A service may have been stopped or removed on purpose; a port that a running one closed or hid seldom is.
    unexplained = asked.open and item.name.startswith("tcp/") and known.present.find("service", item.unit) is not None
    unexplained |= asked.open and change.how == "failed"
    recent &= bool(page) or not _proxy_followed(survey, known, item)
    symptom = bool(page) and change.how == "gone"
    return StateChange(
        kind=item.kind,
        how=change.how,
        change=change.text,
        lost=change.lost,
        unit=unit["Id"] if unit else "",
        setting=unit.get("UnitFileState", "") if unit else "removed" if item.name.endswith(".service") else "",
        last_seen=last_seen,
        first_missed=known.age(entry.missed) if entry and entry.missed else None,
        named=named,
        error=error,
        page="" if item.kind == "page" else page,
        fits=bool(error) or (change.lost and recent and (symptom or (asked.outage and (named or unexplained)))),
        others="; ".join(other.text for other, _ in known.changes if other is not change),
    )


def _proxy_followed(survey: Survey, known: Comparison, item: Item) -> bool:
    """Return whether a service has left a port, and a proxy passes requests to its present port and not to that one."""
    if item.kind != "port" or not item.unit or known.present.find("port", item.name):
        return False
    ports = {f"tcp/{port}" for route in proxy_routes.in_use(survey).routes for _, port in route.servers}
    served = (known.present.find("port", port) for port in ports)
    return item.name not in ports and any(other and other.unit == item.unit for other in served)


def _is_asked(survey: Survey, change: Change) -> bool:
    """Return whether the question is about the thing that changed, or about the service that a port belonged to."""
    item, asked = change.item, focus(survey)
    if item.kind == "page":
        return asked.web or asked.open
    own = {part.name for part in (item, *change.parts)}
    if own & {*asked.paths, *(f"{protocol}/{port}" for port in asked.ports for protocol in ("tcp", "udp"))}:
        return True
    # Any disabled database counts as unused for a question about a site.
    if item.name in asked.unused and not asked.web:
        return True
    names = {"service": [item.name], "timer": [item.name.removesuffix(".timer")], "cluster": ["postgresql"]}
    # Clients name the sockets that they miss, and a question about one port is not about another.
    owner = [] if item.kind == "socket" or asked.ports else [item.unit, item.program]
    return any(is_named(survey, name) for name in names.get(item.kind, owner) if name)


def _error(survey: Survey, change: Change, last_seen: float | None) -> str:
    """Return a line since the last good state in which another program fails to reach what has gone."""
    if change.how not in {"gone", "replaced", "failed"}:
        return ""
    signs = [_address(part) for part in (change.item, *change.parts)]
    if change.item.kind == "service" and change.lost:  # libraries mostly name the product, such as mysqli
        names = [part.name for part in (change.item, *change.parts) if part.kind in {"service", "socket"}]
        signs += [rf"\b{re.escape(word)}" for name in names if len(word := _product(name)) > 4]
    expression = "|".join(filter(None, signs))
    own = {"systemd", change.item.program, unit_table.stem(change.item.unit)}
    lines = [line for line in logged(survey, _CANNOT_CONNECT) if line.source not in own] if expression else []
    later = [line for line in lines if last_seen is None or (line.age or 0) <= last_seen + 1]
    about = (line for line in later if re.search(expression, line.text, re.IGNORECASE))
    return next((str(line) for line in about if not is_superseded(survey, line)), "")


def _address(item: Item) -> str:
    """Return an expression for a port of this machine or a socket, as clients log it."""
    if item.kind == "socket":
        return re.escape(item.name)
    port = item.name[4:] if item.kind == "port" else item.state if item.kind == "cluster" else ""
    return port and rf"(?:127\.0\.0\.1|localhost|::1)\W{{1,4}}(?:port\W?)?{re.escape(port)}\b"


def _product(name: str) -> str:
    return re.sub(r"(?:-server|d)$", "", unit_table.stem(name))


PROBES = (
    Probe(
        "state_change",
        "last good state",
        StateChange,
        state_changes,
        normal="{change}",
        is_failure=lambda row: bool(row["lost"]),
    ),
)
