"""Tell whether a guest takes data from other machines, which each rollback would discard.

The check's own questions never count: they come from the guest's own addresses, and send no mail and no upload.
"""

from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import MAX_STEPS, Intake

#: The ports whose clients mostly leave data behind. Those of a web server mostly read, so its log decides.
_PORTS = {
    "mail": (24, 25, 465, 587),
    "database": (1433, 3306, 5432, 6379, 6432, 8086, 9200, 27017),
    "files": (21, 445, 873, 990, 2049, 3260, 8007, 22000),
    "messages": (514, 1883, 4222, 5222, 5671, 5672, 6514, 8883, 9092),
}


def of(look: Sample) -> list[Intake]:
    """Return the intake that the connections and logs of one look show."""
    used = {peer.port for peer in look.network.inbound}
    found = [Intake(kind=kind, name=f"tcp/{port}") for kind, ports in _PORTS.items() for port in ports if port in used]
    for source, kind in look.fields("intake", 2):
        if kind in ("mail", "web"):
            found.append(Intake(kind=kind, name=plain(source)[:255]))
    return found


def record(context: JobContext, look: Sample) -> None:
    """Add the intake of a look to that of its job; it stays unknown while no connections could be read."""
    known = context.journal.facts.intake
    found = list(dict.fromkeys([*(known or ()), *of(look)]))[:MAX_STEPS]
    if found != known and (found or look.network.is_read):
        context.remember(intake=found)
