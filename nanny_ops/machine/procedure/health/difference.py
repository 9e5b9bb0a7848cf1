"""All differences between a look and the one before the patch, each with its weight."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Change, Item
from nanny_ops.machine.procedure.health import drawn_ports, pages, signs
from nanny_ops.machine.procedure.health.asking import differences
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.containers import Containers
from nanny_ops.machine.procedure.health.course import Course
from nanny_ops.machine.procedure.health.finding import (
    ONCE_MORE,
    RETRYING,
    SILENT,
    WRONG,
    Finding,
    Weight,
    loss,
    note,
    unknown,
)
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.services import Services
from nanny_ops.machine.procedure.health.unit import SUPERVISED

#: Services whose listeners belong to the jobs and logins that they run.
_RUNNERS = ("", "cron.service", "crond.service", "cronie.service", "atd.service", "rc-local.service")
_LISTENERS = ("port", "socket")
#: Dovecot 2.3 opens these whatever its configuration says. 2.4 has no director, replicator or old statistics.
_RETIRED = frozenset(
    f"/run/dovecot/{name}"
    for name in (
        "director-admin",
        "director-userdb",
        "ipc",
        "login/ipc-proxy",
        "old-stats",
        "replication-notify",
        "replicator",
    )
)


def find(course: Course, now: Look, unsteady: Collection[tuple[str, str]]) -> list[Finding]:
    """Return the findings of a look; ``unsteady`` has the kind and name of what comes and goes by itself."""
    before = course.before.served
    new = [item for item in now.served.items if before.knows(item) and not before.find(item.kind, item.name)]
    services = Services(course, now, [item for item in new if not item.name.startswith(CONTAINER)])
    containers = Containers(services)
    steady = [item for item in before.items if item.works and (item.kind, item.name) not in unsteady]
    judges = ((item, containers if item.name.startswith(CONTAINER) else services) for item in steady)
    found = [one for item, judge in judges if item.kind == "service" and (one := judge.of(item))]
    # What a service took along is told with that service.
    explained = {one.unit for one in found if one.change.how != "replaced" and not _is_up(one, now)}
    explained |= {name for kind, name in unsteady if kind == "service"}
    changes = [
        change
        for item in steady
        if item.kind != "service" and (change := profile.change_of(item, before.items, now.served, new))
    ]
    gone = [change.item for change in changes if change.how == "gone" and change.item.unit in explained]
    found = [_with_parts(one, gone) for one in found]
    answers = [*_pages(course.before, now)]
    listeners = _Listeners(services, is_proved=bool(now.pages) and not answers)
    found += [listeners.weigh(change) for change in changes if change.item not in gone]
    arrived = [item for item in new if (item.kind, item.name) not in unsteady]
    found += [one for item in arrived if item.kind == "service" and (one := services.arrival(item))]
    found += [
        Finding(change, "note") for item in arrived if item.kind == "cluster" and (change := profile.arrival(item))
    ]
    found += [Finding(change, "note") for change in profile.uncompared(before, now.served)]
    named = {one.change.item.name for one in found if one.change.lost}
    found += [one for one in (*services.others(), *containers.others()) if one.change.item.name not in named]
    answers += [*differences.of_answers(course.before, now), *differences.of_plugins(course.before, now)]
    found += answers
    # What only hints at trouble is told of a service of which nothing else is known.
    for hint in (*signs.find(course, now), *services.complaints(), *signs.complaints(course, now)):
        is_known = any(one.unit == hint.unit and one.weight != "note" for one in found)
        if (hint.weight == "firm" or not is_known) and (hint.change.item.kind, hint.change.item.name) not in unsteady:
            found.append(hint)
    return found


def _is_up(finding: Finding, now: Look) -> bool:
    """Return whether the service of a finding is up for good, so that its listeners should be there."""
    unit = now.find(finding.unit)
    is_restarting = finding.change.how == "crashing" or (unit is not None and unit.restarts >= 2)
    return unit is not None and now.has_systemd and unit.is_up and not is_restarting


def _with_parts(finding: Finding, gone: list[Item]) -> Finding:
    parts = tuple(item for item in gone if item.unit == finding.unit and finding.change.lost)
    return replace(finding, change=replace(finding.change, parts=parts))


def _pages(before: Look, now: Look) -> Iterator[Finding]:
    still = {page.port.name for page in pages.choose(now)}
    for page in pages.choose(before):
        old, state = before.pages.get(page.url), now.pages.get(page.url)
        if state is None and pages.serves(old) and page.port.name in still:
            yield unknown(Item("page", page.url, "", unit=page.port.unit), "can no longer be asked", WRONG)
        port = now.served.find("port", page.port.name)
        if old is None or state is None or port is None or not (how := pages.worsening(old, state)):
            continue
        # The machine behind a proxy may be patched at the same time, and a rollback of the proxy would not fix it.
        is_relayed = page.port.program in pages.PROXIES or "remote" in before.web
        if _has_new_image(page.port.unit, before, now):
            is_relayed = state.startswith(("502", "504"))
        weight: Weight = "firm" if how == "down" and not is_relayed else "weak"
        item = Item("page", page.url, old, page.port.program, page.port.unit)
        predicate = f"gave {pages.describe(old)} and now gives {pages.describe(state)}"
        yield loss(item, "changed", predicate, weight, SILENT if how == "unavailable" or is_relayed else WRONG)


def _has_new_image(name: str, before: Look, now: Look) -> bool:
    old, present = before.containers.get(name), now.containers.get(name)
    return old is not None and present is not None and old.image_id != present.image_id


@dataclass(frozen=True)
class _Listeners:
    """Weighs the changes of ports, sockets, clusters and timers."""

    services: Services
    #: Whether the target has pages, and all of them answer as before.
    is_proved: bool

    def weigh(self, change: Change) -> Finding:
        finding, item, course = self._weigh(change), change.item, self.services.course
        is_closed = change.how == "gone" and finding.weight != "note" and self._was_restarted(item.unit)
        if is_closed and item.name in _RETIRED:
            return note(item, "gone", "is closed, since Dovecot 2.4 no longer has it")
        if not is_closed or not drawn_ports.may_be_drawn(item, course.before, self.services.now):
            return finding
        if item.unit in course.ports.drawing:
            return note(item, "replaced", "is closed, since its service draws a new port at each start")
        is_untested = item.unit not in course.ports.restarted and int(item.name[4:]) >= drawn_ports.UNUSUAL
        return replace(finding, weight="weak" if is_untested else finding.weight, may_be_drawn=True)

    def _weigh(self, change: Change) -> Finding:
        item, before = change.item, self.services.before
        if not change.lost:
            return Finding(change, "note")
        if item.kind == "timer":
            return Finding(change, "weak", ONCE_MORE)
        is_public = item.name.startswith("tcp/") and not item.on_loopback
        is_essential = item.kind == "cluster" or item.name.startswith("tcp/")
        if not before.has_systemd:
            return Finding(change, "firm" if is_essential else "weak", WRONG)
        if item.unit in _RUNNERS and item.program not in ("", "systemd"):
            if self.services.booted:
                return Finding(change, "weak", WRONG)
            return note(item, "gone", "is closed; it belonged to a job or a login")
        if item.unit and not self._was_restarted(item.unit):
            return Finding(change, "weak", RETRYING)  # it may open and close that by itself
        if self._has_moved(item) and not is_public and change.how == "gone":
            if self.is_proved:
                return note(item, "replaced", change.predicate)
            return Finding(change, "weak", WRONG)
        if change.how == "loopback" or (is_public and self._has_moved(item)):
            return Finding(change, "firm", WRONG)
        return self._silent(change, "firm" if is_essential else "weak")

    def _silent(self, change: Change, weight: Weight) -> Finding:
        """Return the finding about a listener that a restarted service has not opened again."""
        item, now = change.item, self.services.now
        if any(other.unit == item.unit and other.kind in _LISTENERS for other in now.served.items) or not item.unit:
            return Finding(change, weight, RETRYING if weight == "firm" else WRONG, explains=True)
        unit = now.find(item.unit)
        # Without its CPU time, nothing tells a service that hangs from one that works on its start.
        weight = weight if unit is not None and unit.cpu_seconds is not None else "weak"
        return Finding(change, weight, max(SILENT, unit.start_timeout if unit else 0), explains=True)

    def _was_restarted(self, name: str) -> bool:
        now, course = self.services.now, self.services.course
        units = [now.find(name)]
        if name.startswith("supervisor"):
            units += [unit for unit in now.units.values() if unit.name.startswith(SUPERVISED)]
        return any(unit is None or not unit.pid or course.is_new(unit, now) for unit in units)

    def _has_moved(self, item: Item) -> bool:
        others = (other for other in self.services.new if other.kind in _LISTENERS)
        return any(profile.same_owner(item, other) for other in others)
