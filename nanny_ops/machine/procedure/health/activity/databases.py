"""Tell whether a database server is at a long piece of work, such as the migration for which an application waits."""

from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.protocol.agents.restart import DATABASE

#: Shares of a CPU. Between these two, a database is at work if it uses twice as much as on average before the patch.
IDLE, HARD = 0.05, 0.5


def is_at_work(before: Sample, earlier: Sample, now: Sample, seconds: float) -> bool:
    """Return whether a database has worked through the ``seconds`` between two looks, unlike before the patch."""
    # A statement that waits for the disk uses hardly any CPU.
    if any(earlier.has("statement", pid) and not before.has("statement", pid) for (pid,) in now.fields("statement", 1)):
        return True
    for name, unit in now.units.items():
        last = earlier.units.get(name)
        if not DATABASE.search(name) or last is None or last.pid != unit.pid:
            continue
        used = (unit.cpu_seconds or 0) - (last.cpu_seconds or 0)
        if used > seconds * min(max(2 * _usual_share(before, name), IDLE), HARD):
            return True
    return False


def _usual_share(before: Sample, name: str) -> float:
    unit = before.units.get(name)
    if unit is None:
        return 0
    return (unit.cpu_seconds or 0) / max(before.time - unit.started, 1)
