"""Find services that run but may not serve, without asking them.

The signs are a suspended process, connections that nobody accepts, clients that stay away, and errors in log files.
"""

import re
from collections.abc import Iterator

from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health import telling
from nanny_ops.machine.procedure.health.asking import questions
from nanny_ops.machine.procedure.health.course import Course
from nanny_ops.machine.procedure.health.finding import RETRYING, SILENT, WRONG, Finding, loss, note
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.web import pages
from nanny_ops.protocol.text.plural import counted

#: Seconds since its last error for which a log file counts as still getting errors.
ERRING = 30
#: Up to so many clients of a service with an unknown protocol may have been connected by chance, and need not return.
VISITORS = 2
#: Services that log an error for each failed login from the internet.
_OF_STRANGERS = re.compile(r"sshd?(\.|$)|fail2ban|crowdsec")


def find(course: Course, now: Look) -> Iterator[Finding]:
    """Yield suspended services, telling errors, and open ports that accept nothing or have lost their clients."""
    if not course.before.has_signs:
        return
    yield from _stopped(course.before, now)
    yield from telling.find(course, now)
    for port in course.before.served.items:
        if port.unit and now.served.find("port", port.name) and (finding := _of_port(course, now, port)):
            yield finding


def complaints(course: Course, now: Look) -> Iterator[Finding]:
    """Yield the services whose files in /var/log keep getting errors, and had none before the patch.

    If the patch has restarted nothing, the errors are not put down to it.
    """
    before = course.before
    if not course.up_since or not before.has_signs:
        return
    # A web server logs an error for each look at a page that it refuses.
    asked = {page.port.unit for page in pages.choose(before)}
    services = [item for item in before.served.items if item.kind == "service" and not _OF_STRANGERS.match(item.name)]
    for path, at in course.erring_at.items():
        if path in before.erring or path not in now.erring or (course.last_at or 0) - at > ERRING:
            continue
        are_new = now.erring[path].third_last >= before.logs.get(path, 0)
        owner = next((item for item in services if item.works and now.is_log_of(item.name, path)), None)
        if are_new and owner and owner.name not in asked:
            yield loss(owner, "changed", f"keeps writing errors to {path}, unlike before the patch", "weak", RETRYING)


def _stopped(before: Look, now: Look) -> Iterator[Finding]:
    """Yield the services with a process that a signal such as SIGSTOP has suspended; systemd calls them running."""
    for name, pids in now.stopped.items():
        item, unit = before.served.find("service", name), now.find(name)
        if item is None or unit is None or name in before.stopped:
            continue
        if unit.pid in pids:
            yield loss(item, "stopped", "is suspended: its main process has the state T", "firm", WRONG)
        else:
            yield loss(item, "stopped", "has a process that is suspended, with the state T", "weak", WRONG)


def _of_port(course: Course, now: Look, port: Item) -> Finding | None:
    """Return the finding about an open port whose connections are not accepted, or whose clients have not returned."""
    old, present = course.before.traffic.get(port.name), now.traffic.get(port.name)
    if old is None or present is None:
        return None
    if present.waiting and not old.waiting:
        return loss(port, "unaccepted", "is open, but nobody accepts its connections", "lost", RETRYING)
    unit = now.find(port.unit)
    if not old.clients or port.name in course.visited or unit is None or not course.is_new(unit, now):
        return None
    # The clients of web servers and databases come when they need them, which may not be at night.
    protocol = questions.protocol_of(port, course.before)
    if (protocol and not protocol.keeps_clients) or any(page.port == port for page in pages.choose(course.before)):
        return None
    predicate = f"had {counted(old.clients, 'client')} before the patch, and has had none since"
    if protocol or old.clients > VISITORS:
        return loss(port, "deserted", predicate, "weak", SILENT)
    return note(port, "deserted", predicate)
