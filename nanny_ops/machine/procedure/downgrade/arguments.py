"""The options with which the script installs saved packages, and restarts the services that use them."""

import signal
from collections.abc import Iterable, Sequence

from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.downgrade import search_step
from nanny_ops.machine.procedure.downgrade.record import Entry
from nanny_ops.machine.procedure.health import uses
from nanny_ops.machine.procedure.health.unit import Unit
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.agents.restart import DATABASE

#: Services of which it is asked what they use.
MAX_SERVICES = 60
#: Programs of Java, among others, count as failed after an admin has stopped them.
_STOPPED = (128 + signal.SIGTERM, 128 + signal.SIGINT)
_UNREAD = (
    "The services that use the downgraded packages could not be read, so some may still run the newer version. "
    "Restart a service that still fails."
)


def to_install(
    context: JobContext, entries: Sequence[Entry], lost: Iterable[str] = (), *, restarts: bool = False
) -> list[str]:
    """Return the options that take updates back; ``lost`` are services that this job has seen fail.

    With ``restarts`` they are restarted even if the order asks for no restarts.
    """
    options = [
        f"--downgrade={one.name}={one.version}={one.old_version}={entry.checksums.get(one.name, '')}"
        for entry in entries
        for one in entry.update.packages
    ]
    restarts = restarts or "--restart-services" in context.job.argv
    if restarts and (names := sorted({*lost, *_to_restart(context, entries)})):
        options.append("--restart-also=" + ",".join(names))
    return options


def _to_restart(context: JobContext, entries: Sequence[Entry]) -> list[str]:
    """Return the services that need the old versions, though they have no replaced file open.

    Those are the failed ones, and those that may hold what the script cannot see, such as a plug-in or certificates:
    a downgrade that does not take effect would clear a harmful update. The script restarts no job among them.
    """
    before = search_step.before(context)
    units = [unit for unit in before.units.values() if unit.is_service] if before else []
    failed = [unit.name for unit in units if _has_failed(unit)]
    # A database has its code mapped, so the script knows best whether it needs a restart.
    running = [unit.name for unit in units if unit.sub == "running" and not DATABASE.search(unit.name)]
    packages = {package.name.partition(":")[0] for entry in entries for package in entry.update.packages}
    ran_before = {name for entry in entries for name in entry.services}
    found = [name for name in failed if name in ran_before]
    query = uses.query(packages, *[*failed, *running][:MAX_SERVICES])
    (answer,) = target_query.run_queries(context.target, [query])
    if not uses.is_complete(answer) and _UNREAD not in context.notes:
        context.notes.append(_UNREAD)
    for use in uses.read(answer):
        has_loaded_it = use.user in running and use.why != "called"
        if use.package in packages and (use.user in failed or has_loaded_it):
            found.append(use.user)
    return found


def _has_failed(unit: Unit) -> bool:
    return (unit.active == "failed" or unit.sub == "auto-restart") and unit.exit_status not in _STOPPED
