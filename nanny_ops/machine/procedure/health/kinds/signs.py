"""Signs that a running service does not serve: a suspended process, waiting connections, and absent clients."""

from collections.abc import Iterator

from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health import suppressions
from nanny_ops.machine.procedure.health.asking import questions
from nanny_ops.machine.procedure.health.finding import RETRYING, SILENT, WRONG, Finding, loss, note
from nanny_ops.machine.procedure.health.kinds.kind import Kind
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.unit import number
from nanny_ops.machine.procedure.health.web import pages
from nanny_ops.protocol.text.plural import counted

#: Up to so many clients of a service with an unknown protocol may have been connected by chance, and need not return.
VISITORS = 2


def _observe(look: Sample) -> Iterator[Observation]:
    for item in look.services:
        if item.state != "starting":
            yield Observation("service", item.name, "up", not _suspended(item.name, look))
    for name, traffic in look.traffic.items():
        yield Observation("port", name, "accepts connections", not traffic.waiting)
        yield Observation("port", name, "has clients", traffic.clients > 0)


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    item = scene.before.served.find(lost.seen.kind, lost.seen.name)
    if item is None or lost.is_absent or not scene.before.has("signs"):
        return None
    if item.kind == "service":
        return _of_suspended(item, scene.now)
    if not item.unit or scene.now.served.find("port", item.name) is None:
        return None
    if lost.seen.ability == "accepts connections":
        return loss(item, "unaccepted", "is open, but no process accepts connections", "lost", RETRYING)
    return _of_deserted(scene, item)


def _suspended(name: str, look: Sample) -> set[int]:
    """Return the processes of a service that a signal such as SIGSTOP has suspended; systemd calls them running."""
    return {number(pid) for pid, owner in look.fields("stopped", 2) if owner == name}


def _of_suspended(item: Item, now: Sample) -> Finding | None:
    unit = now.find(item.name)
    if unit is None:
        return None
    if unit.pid in _suspended(item.name, now):
        return loss(item, "stopped", "is suspended: its main process has the state T", "firm", WRONG)
    return loss(item, "stopped", "has a process that is suspended, with the state T", "weak", WRONG)


def _of_deserted(scene: SampleContext, port: Item) -> Finding | None:
    if scene.before.is_node:  # its clients are its neighbours and its guests, which a maintenance takes away
        return None
    if port.name in scene.course.visited or not scene.has_new_process(port.unit):
        return None
    # The clients of web servers and databases come when they need them, which may not be at night.
    protocol = questions.protocol_of(port, scene.before)
    if (protocol and not protocol.keeps_clients) or any(page.port == port for page in pages.choose(scene.before)):
        return None
    clients = scene.before.traffic[port.name].clients
    predicate = f"had {counted(clients, 'client')} before the patch, and has had none since"
    if protocol or clients > VISITORS:
        return loss(port, "deserted", predicate, "weak", SILENT)
    return note(port, "deserted", predicate)


KIND = Kind(_observe, _weigh, excuses=suppressions.OF_SIGNS)
