"""Name the updates behind the ports that other machines use.

A server that breaks its clients passes its own check. They are checked only after its job, and its rollback follows.
"""

from dataclasses import replace

from nanny_ops.machine.procedure.health import container_suspects, suspects, updater_suspects
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.dependency import DATA_PORTS, is_service_port

MAX_UNITS = 3


def record(context: JobContext, baseline: Baseline, now: Sample) -> None:
    """Record them for the patch of a guest that a broken client would roll back; that takes at most one call."""
    if not context.plan.undo_losses or context.plan.verifies or context.is_clone or context.job.vmid is None:
        return
    if not (units := serving(baseline.before)):
        return
    named = container_suspects.find(baseline, now, units)
    if baseline.packages and (services := [name for name in units if not name.startswith(CONTAINER)]):
        named = [*suspects.find(context.target, baseline, suspects.Trail(services, [])), *named]
    named = updater_suspects.ranked(baseline.applications, named, units, is_service_down=True)
    owners = [replace(one, why="port") if one.why == "unit" else one for one in named]
    context.remember(port_owners=owners[: suspects.MAX_SUSPECTS])


def serving(look: Sample) -> list[str]:
    """Return the services that have clients, and the databases, whose clients may be idle."""
    network = look.network
    used = {peer.port for peer in network.inbound if is_service_port(peer.port)}
    ports = [*sorted(network.public_ports & DATA_PORTS), *sorted(used)]
    listeners = (look.served.find("port", f"tcp/{port}") for port in ports)
    return list(dict.fromkeys(one.unit for one in listeners if one and one.unit))[:MAX_UNITS]
