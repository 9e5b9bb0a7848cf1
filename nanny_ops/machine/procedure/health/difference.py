"""Compare one look with the look before the patch, and give each difference a weight and a patience.

For example, a public port that is now open only on loopback is ``firm`` evidence after 90 seconds. ``judgement.py``
keeps the time, and ``finding.py`` explains the weights.
"""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Change, Item
from nanny_ops.machine.procedure.health import drawn_ports, signs
from nanny_ops.machine.procedure.health.activity import requests
from nanny_ops.machine.procedure.health.asking import differences
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.containers import Containers
from nanny_ops.machine.procedure.health.course import Course
from nanny_ops.machine.procedure.health.finding import (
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
from nanny_ops.machine.procedure.health.network import losses as network_losses
from nanny_ops.machine.procedure.health.network import outage
from nanny_ops.machine.procedure.health.services import Services
from nanny_ops.machine.procedure.health.unit import SUPERVISED
from nanny_ops.machine.procedure.health.web import pages, web_ports
from nanny_ops.protocol.patch_report import LATENT

#: Services whose listeners belong to the jobs and logins that they run.
_RUNNERS = ("", "cron.service", "crond.service", "cronie.service", "atd.service", "rc-local.service", "crond", "cronie")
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
    """Return the findings of a look; the reason of a watch names them in this order.

    ``unsteady`` has the kind and name of what comes and goes by itself, such as ``("port", "tcp/8200")``; it is not
    compared.
    """
    before = course.before.served
    new = [item for item in now.served.items if before.knows(item) and not before.find(item.kind, item.name)]
    steady = [item for item in before.items if item.works and (item.kind, item.name) not in unsteady]
    # A new container is never the successor of a service.
    services = Services(course, now, [item for item in new if not item.name.startswith(CONTAINER)])
    containers = Containers(services)
    of_pages = list(_of_pages(course.before, now))
    listeners = _Listeners(services, do_pages_work=bool(now.pages) and not of_pages)

    found = _of_services(steady, services, containers)
    changes = _changes_beside_services(steady, course.before, now, new)
    # The closed port of a failed service is no finding of its own, but a part of the service's.
    down = _services_not_up(found, now, unsteady)
    taken_along = [change.item for change in changes if change.how == "gone" and change.item.unit in down]
    found = [_with_parts(finding, taken_along) for finding in found]
    found += [listeners.weigh(change) for change in changes if change.item not in taken_along]

    found += _of_arrivals([item for item in new if (item.kind, item.name) not in unsteady], services)
    found += [Finding(change, "note") for change in profile.uncompared(before, now.served)]
    # That a service would not start again is no news if it is lost already.
    lost = {finding.change.item.name for finding in found if finding.change.lost}
    for finding in (*services.others(), *containers.others()):
        if finding.change.item.name not in lost:
            found.append(finding)
    found += of_pages
    found += differences.of_answers(course.before, now)
    found += differences.of_publishers(course.before, now)
    found += differences.of_plugins(course.before, now)
    found = [*network_losses.find(course.before.network, now.network), *_with_signs(found, services, unsteady)]
    return outage.excuse(found, course.before.network, now.network)


def lost_states(before: Look, now: Look, unsteady: Collection[tuple[str, str]]) -> list[Finding]:
    """Return the states that one look shows as lost, such as a service or a page; for a check that does not watch."""
    course = Course(before)
    course.add(now, 0)
    lost = [finding for finding in find(course, now, unsteady) if finding.change.lost]
    return [finding for finding in lost if finding.change.how not in (*LATENT, "deserted", "refusing")]


def _of_services(steady: list[Item], services: Services, containers: Containers) -> list[Finding]:
    """Return what has become of the services and containers that worked before the patch."""
    found = []
    for item in steady:
        if item.kind != "service":
            continue
        finding = containers.of(item) if item.name.startswith(CONTAINER) else services.of(item)
        if finding is not None:
            found.append(finding)
    return found


def _changes_beside_services(steady: list[Item], before: Look, now: Look, new: list[Item]) -> list[Change]:
    """Return how the ports, sockets, database clusters and timers of before the patch have changed."""
    changes = []
    for item in steady:
        if item.kind == "service" or _is_named_after_process(item, before):
            continue
        change = profile.change_of(item, before.served.items, now.served, new)
        if change is not None:
            changes.append(change)
    return changes


def _is_named_after_process(item: Item, look: Look) -> bool:
    """Return whether a socket has its service's PID in its name; the profile keeps the short PIDs of a fresh boot."""
    owner = look.find(item.unit)
    if item.kind != "socket" or owner is None:
        return False
    return str(owner.pid) in re.findall(r"[._/-](\d\d)(?=[._/-]|$)", item.name)


def _services_not_up(found: list[Finding], now: Look, unsteady: Collection[tuple[str, str]]) -> set[str]:
    """Return the services whose listeners cannot be expected: they are down, crash, or come and go by themselves."""
    names = {name for kind, name in unsteady if kind == "service"}
    for finding in found:
        # The successor of a service that was replaced has to open its ports.
        if finding.change.how != "replaced" and not _is_up(finding, now):
            names.add(finding.unit)
    return names


def _is_up(finding: Finding, now: Look) -> bool:
    """Return whether the service of a finding is up for good, so that its listeners should be there."""
    unit = now.find(finding.unit)
    if unit is None or not unit.has_status:
        return False
    is_restarting = finding.change.how == "crashing" or unit.restarts >= 2
    return unit.is_up and not is_restarting


def _with_parts(finding: Finding, taken_along: list[Item]) -> Finding:
    """Return the finding about a lost service with the ports and sockets that went with it."""
    parts: tuple[Item, ...] = ()
    if finding.change.lost:
        parts = tuple(item for item in taken_along if item.unit == finding.unit)
    return replace(finding, change=replace(finding.change, parts=parts))


def _of_arrivals(arrived: list[Item], services: Services) -> list[Finding]:
    """Return the findings about what is new: a service that has failed, and a note for a new database cluster."""
    failures = [services.arrival(item) for item in arrived if item.kind == "service"]
    clusters = [profile.arrival(item) for item in arrived if item.kind == "cluster"]
    found = [finding for finding in failures if finding is not None]
    return found + [Finding(change, "note") for change in clusters if change is not None]


def _with_signs(findings: list[Finding], services: Services, unsteady: Collection[tuple[str, str]]) -> list[Finding]:
    """Add the signs of trouble; a weak one, such as new log errors, only if its service has no other finding."""
    found = list(findings)
    course = services.course
    now = services.now
    complaints = (*services.complaints(), *signs.complaints(course, now))
    for sign in (*signs.find(course, now), *requests.find(course.before, now, course.up_since), *complaints):
        item = sign.change.item
        if (item.kind, item.name) in unsteady:
            continue
        # That a service would not start again says nothing of how it works now.
        weights = {one.weight for one in found if one.unit == sign.unit and one.change.how not in LATENT}
        weaker = {"note", "weak"} if sign.weight == "lost" else {"note"}
        if sign.weight == "firm" or weights <= weaker:
            found.append(sign)
    return found


def _of_pages(before: Look, now: Look) -> Iterator[Finding]:
    """Yield the pages that answer worse than before the patch, such as with status 502 in place of 200."""
    open_ports = {port.name: port for port in web_ports.tcp_ports(now)}
    for page in pages.choose(before):
        old = before.pages.get(page.url)
        if old is None or not pages.serves(old):
            continue
        item = Item("page", page.url, old, page.port.program, page.port.unit)
        port = open_ports.get(page.port.name)
        if port is None:
            if _has_lost_its_high_port(page.port, before, now):
                yield loss(item, "gone", "is gone, since its port is closed", "lost", SILENT)
        elif page.url not in now.pages:
            # An earlier release asked each site on every port, also on those that do not serve it.
            was_guessed = bool(page.site) and before.schemes is None
            if pages.scheme_of(port, now) and not was_guessed:
                yield unknown(item, "can no longer be asked", WRONG)
        elif finding := _of_page(page, item, before, now):
            yield finding


def _of_page(page: pages.Page, item: Item, before: Look, now: Look) -> Finding | None:
    """Return the finding about a page that was fetched both times; ``item`` has its earlier state."""
    state = now.pages[page.url]
    how = pages.worsening(item.state, state)
    if pages.has_lost_its_setup(page.url, before, now):
        how = "down"
        predicate = "now shows the application's setup page, as if it had no data"
    elif how:
        predicate = f"gave {pages.describe(item.state)} and now gives {pages.describe(state)}"
    else:
        return None
    # The machine behind a proxy may be patched at the same time, and a rollback of the proxy would not fix it.
    is_relayed = _may_be_relayed(page, state, before, now)
    weight: Weight = "firm" if how == "down" and not is_relayed else "lost"
    # Status 503 is how an application says that it is in maintenance, as during its migration. Others open their
    # port at once, and say nothing until they have loaded.
    is_silent = state == profile.NO_ANSWER and not web_ports.is_known(page.port, before)
    may_be_loading = how == "unavailable" or (is_silent and not _is_untouched(page.port.unit, before, now))
    return loss(item, "changed", predicate, weight, SILENT if may_be_loading or is_relayed else WRONG)


def _has_lost_its_high_port(port: Item, before: Look, now: Look) -> bool:
    """Return whether a restarted service has closed a port that the profile leaves out, and drawn none in its place.

    Any other closed port is a finding of its own. One on loopback is mostly that of a helper, which comes and goes.
    """
    if int(port.name[4:]) not in web_ports.KERNEL_PORTS or not now.listeners:
        return False
    if port.on_loopback or _is_untouched(port.unit, before, now):
        return False
    service = now.served.find("service", port.unit)
    had = {other.name for other in web_ports.tcp_ports(before) if other.unit == port.unit}
    has = {other.name for other in web_ports.tcp_ports(now) if other.unit == port.unit}
    return service is not None and service.works and has <= had


def _is_untouched(name: str, before: Look, now: Look) -> bool:
    """Return whether a service has the same main process as before the patch."""
    old = before.find(name)
    unit = now.find(name)
    return old is not None and unit is not None and old.pid == unit.pid and before.boot == now.boot


def _may_be_relayed(page: pages.Page, state: str, before: Look, now: Look) -> bool:
    """Return whether the bad answer of a page may come from another machine."""
    is_gateways_error = state.startswith(("502", "504"))
    is_front = web_ports.program_of(page.port, before) in web_ports.FRONTS
    # Docker's proxy hides what runs in a container. With a new image, only a gateway's error points elsewhere.
    if _has_new_image(page.port.unit, before, now):
        return is_gateways_error
    if page.port.program in pages.PROXIES or page.port.unit.startswith(CONTAINER):
        return True
    if is_front:
        return "remote" in before.web
    # An application may be a gateway too; it is believed if it is the same process as before.
    is_untouched = _is_untouched(page.port.unit, before, now)
    return is_gateways_error and is_untouched and page.port.program not in web_ports.WEB_SERVERS


def _has_new_image(name: str, before: Look, now: Look) -> bool:
    old = before.containers.get(name)
    present = now.containers.get(name)
    return old is not None and present is not None and old.image_id != present.image_id


@dataclass(frozen=True)
class _Listeners:
    """Weighs the changes of ports, sockets, database clusters and timers."""

    services: Services
    #: Whether the target has pages, and all of them answer as before.
    do_pages_work: bool

    def weigh(self, change: Change) -> Finding:
        """Return the finding about a change; a listener that a restarted service has closed on purpose is no loss."""
        finding = self._weigh(change)
        item = change.item
        if change.how != "gone" or finding.weight == "note" or not self._was_restarted(item.unit):
            return finding
        if item.name in _RETIRED:
            return note(item, "gone", "is closed, since Dovecot 2.4 no longer has it")
        if drawn_ports.may_be_drawn(item, self.services.before, self.services.now) and not self._is_proxied(item):
            return self._of_drawn_port(item, finding)
        return finding

    def _of_drawn_port(self, port: Item, finding: Finding) -> Finding:
        """Return the finding about a closed port whose service has opened another, perhaps one drawn at random."""
        ports = self.services.course.ports
        if port.unit in ports.drawing:
            return note(port, "replaced", "is closed, since its service draws a new port at each start")
        finding = replace(finding, may_be_drawn=True)
        # A high port is more often drawn than chosen, so it rolls nothing back until a restart has shown that it stays.
        number = int(port.name.removeprefix("tcp/"))
        if port.unit not in ports.restarted and number >= drawn_ports.UNUSUAL:
            return replace(finding, weight="weak")
        return finding

    def _weigh(self, change: Change) -> Finding:
        item = change.item
        if not change.lost:
            return Finding(change, "note")
        if item.kind == "timer":
            return self.services.of_timer(change)
        # UDP ports and Unix sockets also come and go in a sound service, so their loss is no firm evidence.
        is_tcp = item.name.startswith("tcp/")
        weight: Weight = "firm" if is_tcp or item.kind == "cluster" else "weak"
        if not self.services.before.knows_owner(item):
            return Finding(change, weight, WRONG)
        if item.unit in _RUNNERS and item.program not in ("", "systemd"):
            return self._of_job_or_login(change)
        if item.unit and not self._was_restarted(item.unit):
            # The same process as before may open and close a port by itself, but hardly a usual and public one.
            is_fixed = is_tcp and not item.on_loopback and int(item.name[4:]) < drawn_ports.UNUSUAL
            return Finding(change, "lost" if is_fixed else "weak", RETRYING)
        is_public = is_tcp and not item.on_loopback
        has_moved = self._has_moved(item)
        if has_moved and not is_public and change.how == "gone":
            return self._of_moved_local_listener(change)
        if change.how == "loopback" or (is_public and has_moved):  # other machines no longer find it
            return Finding(change, "firm", WRONG)
        return self._of_unopened_listener(change, "firm" if weight == "firm" else "lost")

    def _of_job_or_login(self, change: Change) -> Finding:
        """Return the finding about the listener of a program that cron or a user had started."""
        if self.services.booted:  # the reboot has ended it, and nothing starts it again
            return Finding(change, "weak", WRONG)
        return note(change.item, "gone", "is closed; it belonged to a job or a login")

    def _of_moved_local_listener(self, change: Change) -> Finding:
        """Return the finding about a local listener with a new name, such as PHP's socket with the version in it."""
        if self._is_proxied(change.item):  # the front page may work, since the proxy passes only some paths
            return loss(change.item, "gone", "is closed, but a proxy still passes requests to it", "lost", WRONG)
        if self.do_pages_work:  # so its clients have followed it
            return note(change.item, "replaced", change.predicate)
        return Finding(change, "weak", WRONG)

    def _of_unopened_listener(self, change: Change, weight: Weight) -> Finding:
        """Return the finding about a listener that a restarted service has not opened again."""
        name = change.item.unit
        now = self.services.now
        # A service that listens elsewhere has come far in its start, so it gets less time than a silent one.
        listens_elsewhere = any(other.unit == name and other.kind in _LISTENERS for other in now.served.items)
        if listens_elsewhere or not name:
            patience = RETRYING if weight == "firm" else WRONG
            return Finding(change, weight, patience, explains=True)
        unit = now.find(name)
        # Without its CPU time, nothing tells a service that hangs from one that works on its start.
        if unit is None or unit.cpu_seconds is None:
            weight = "lost"
        start_timeout = unit.start_timeout if unit else 0
        return Finding(change, weight, max(SILENT, start_timeout), explains=True)

    def _was_restarted(self, name: str) -> bool:
        """Return whether a service has another main process than before the patch, or may have."""
        now = self.services.now
        units = [now.find(name)]
        if name.startswith("supervisor"):  # the listeners of its programs are listed as its own
            units += [unit for unit in now.units.values() if unit.name.startswith(SUPERVISED)]
        return any(unit is None or not unit.pid or self.services.course.is_new(unit, now) for unit in units)

    def _is_proxied(self, port: Item) -> bool:
        """Return whether a proxy still passes to a closed port, and to none that its owner has opened instead."""
        proxied = self.services.now.proxied_ports
        opened = {other.name for other in self.services.new if profile.same_owner(port, other)}
        return port.name in proxied and proxied.isdisjoint(opened)

    def _has_moved(self, item: Item) -> bool:
        """Return whether the owner of a listener has opened another that it did not have before the patch."""
        opened = [other for other in self.services.new if other.kind in _LISTENERS]
        return any(profile.same_owner(item, other) for other in opened)
