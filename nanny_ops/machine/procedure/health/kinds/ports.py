"""Ports, Unix sockets, database clusters and timers: whether each is still there, and as widely reachable."""

import re
from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Change, Item
from nanny_ops.machine.procedure.health import drawn_ports, suppressions
from nanny_ops.machine.procedure.health.finding import (
    ONCE_MORE,
    RETRYING,
    SILENT,
    WRONG,
    Finding,
    Weight,
    loss,
    note,
)
from nanny_ops.machine.procedure.health.kinds import web_pages
from nanny_ops.machine.procedure.health.kinds.kind import Kind
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.unit import SUPERVISED

#: Services whose listeners belong to the jobs and logins that they run.
_RUNNERS = ("", "cron.service", "crond.service", "cronie.service", "atd.service", "rc-local.service", "crond", "cronie")
_LISTENERS = ("port", "socket")
#: Dovecot 2.3 opens these whatever its configuration says. 2.4 has no director, replicator or old statistics.
_RETIRED = re.compile(
    r"/run/dovecot/(director-(admin|userdb)|ipc|login/ipc-proxy|old-stats|replication-notify|replicator)"
)


def _observe(look: Sample) -> Iterator[Observation]:
    for item in look.served.items:
        if item.kind != "service":
            yield from profile.observe(item)


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    change = scene.change_of(lost)
    if change is None or _is_named_after_process(change.item, scene.before):
        return None
    item = change.item
    if not change.lost:
        return Finding(change, "note")
    finding = _of_timer(scene, change) if item.kind == "timer" else _of_listener(scene, change)
    if change.how != "gone" or finding.weight == "note" or not _was_restarted(scene, item.unit):
        return finding
    # A restarted service may have closed it on purpose.
    if _RETIRED.fullmatch(item.name):
        return note(item, "gone", "is closed, since Dovecot 2.4 no longer has it")
    if drawn_ports.may_be_drawn(item, scene.before, scene.now) and not _is_proxied(scene, item):
        return _of_drawn_port(scene, item, finding)
    return finding


def _notes(scene: SampleContext) -> Iterator[Finding]:
    """Yield the differences that are no loss, such as a port with another owner or a new database cluster."""
    before, now = scene.before.served, scene.now.served
    changes = [profile.drift(item, now.find(item.kind, item.name)) for item in before.items]
    changes += [profile.arrival(item) for item in scene.new if item.kind == "cluster"]
    yield from (Finding(change, "note") for change in (*changes, *profile.uncompared(before, now)) if change)


def _of_timer(scene: SampleContext, change: Change) -> Finding:
    """Return the finding about a timer that has stopped."""
    old, unit = scene.before.units.get(change.item.name), scene.now.find(change.item.name)
    if old is None or not old.is_enabled or scene.has_new_unit:
        return Finding(change, "weak", ONCE_MORE)
    return Finding(change, "lost", ONCE_MORE, startable=unit is not None and unit.is_enabled)


def _of_listener(scene: SampleContext, change: Change) -> Finding:
    item = change.item
    # UDP ports and Unix sockets also come and go in a sound service, so their loss is no firm evidence.
    is_tcp = item.name.startswith("tcp/")
    weight: Weight = "firm" if is_tcp or item.kind == "cluster" else "weak"
    if not scene.before.knows_owner(item):
        return Finding(change, weight, WRONG)
    if item.unit in _RUNNERS and item.program not in ("", "systemd"):
        return _of_job_or_login(scene, change)
    if item.unit and not _was_restarted(scene, item.unit):
        # The same process as before may open and close a port by itself, but hardly a usual and public one.
        is_fixed = is_tcp and not item.on_loopback and int(item.name[4:]) < drawn_ports.UNUSUAL
        return Finding(change, "lost" if is_fixed else "weak", RETRYING)
    is_public = is_tcp and not item.on_loopback
    has_moved = _has_moved(scene, item)
    if has_moved and not is_public and change.how == "gone":
        return _of_moved_local_listener(scene, change)
    if change.how == "loopback" or (is_public and has_moved):  # other machines no longer find it
        return Finding(change, "firm", WRONG)
    return _of_unopened_listener(scene, change, "firm" if weight == "firm" else "lost")


def _of_drawn_port(scene: SampleContext, port: Item, finding: Finding) -> Finding:
    """Return the finding about a closed port whose service has opened another, perhaps one drawn at random."""
    ports = scene.course.ports
    if port.unit in ports.drawing:
        return note(port, "replaced", "is closed, since its service draws a new port at each start")
    finding = replace(finding, may_be_drawn=True)
    # A high port is more often drawn than chosen, so it rolls nothing back until a restart has shown that it stays.
    number = int(port.name.removeprefix("tcp/"))
    if port.unit not in ports.restarted and number >= drawn_ports.UNUSUAL:
        return replace(finding, weight="weak")
    return finding


def _of_job_or_login(scene: SampleContext, change: Change) -> Finding:
    """Return the finding about the listener of a program that cron or a user had started."""
    if scene.booted:  # the reboot has ended it, and nothing starts it again
        return Finding(change, "weak", WRONG)
    return note(change.item, "gone", "is closed; it belonged to a job or a login")


def _of_moved_local_listener(scene: SampleContext, change: Change) -> Finding:
    """Return the finding about a local listener with a new name, such as PHP's socket with the version in it."""
    if _is_proxied(scene, change.item):  # the front page may work, since the proxy passes only some paths
        return loss(change.item, "gone", "is closed, but a proxy still passes requests to it", "lost", WRONG)
    if scene.now.pages and not any(web_pages.KIND.find(scene)):  # so its clients have followed it
        return note(change.item, "replaced", change.predicate)
    return Finding(change, "weak", WRONG)


def _of_unopened_listener(scene: SampleContext, change: Change, weight: Weight) -> Finding:
    """Return the finding about a listener that a restarted service has not opened again."""
    name = change.item.unit
    now = scene.now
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


def _is_named_after_process(item: Item, look: Sample) -> bool:
    """Return whether a socket has its service's PID in its name; the profile keeps the short PIDs of a fresh boot."""
    owner = look.find(item.unit)
    if item.kind != "socket" or owner is None:
        return False
    return str(owner.pid) in re.findall(r"[._/-](\d\d)(?=[._/-]|$)", item.name)


def _was_restarted(scene: SampleContext, name: str) -> bool:
    """Return whether a service has another main process than before the patch, or may have."""
    now = scene.now
    units = [now.find(name)]
    if name.startswith("supervisor"):  # the listeners of its programs are listed as its own
        units += [unit for unit in now.units.values() if unit.name.startswith(SUPERVISED)]
    return any(unit is None or not unit.pid or scene.course.is_new(unit, now) for unit in units)


def _is_proxied(scene: SampleContext, port: Item) -> bool:
    """Return whether a proxy still passes to a closed port, and to none that its owner has opened instead."""
    proxied = scene.now.proxied_ports
    opened = {other.name for other in scene.new if profile.same_owner(port, other)}
    return port.name in proxied and proxied.isdisjoint(opened)


def _has_moved(scene: SampleContext, item: Item) -> bool:
    """Return whether the owner of a listener has opened another that it did not have before the patch."""
    opened = [other for other in scene.new if other.kind in _LISTENERS]
    return any(profile.same_owner(item, other) for other in opened)


KIND = Kind(_observe, _weigh, (_notes,), (suppressions.comes_and_goes, suppressions.went_with_its_service))
