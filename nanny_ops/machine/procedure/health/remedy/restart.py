"""Choose the running services whose restart may bring a lost function back, and restart them."""

import re
from collections.abc import Sequence
from pathlib import Path

from nanny_ops.machine.procedure.health.activity.databases import DATABASE
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.finding import Finding
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.unit import SUPERVISED
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.patch_scripts.assembled import compact, restart_functions
from nanny_ops.protocol.patch_report import LATENT

#: Seconds for the restarts of one look; the watch waits for a service that takes longer.
SECONDS = 120
#: Services that make the pages of a web server, and have none of their own that could be asked.
_BACKEND = re.compile(r"php[\d.]*-fpm|uwsgi|gunicorn|fcgiwrap")


def services_for(finding: Finding, findings: Sequence[Finding], now: Look) -> list[str]:
    """Return the services to restart for one of a look's findings; none if that is useless or may do harm."""
    change = finding.change
    if finding.may_be_drawn or change.how in (*LATENT, "crashing"):
        return []
    # A service that has opened nothing yet may be in the midst of a migration.
    if finding.explains and not any(one.unit == finding.unit and one.kind != "service" for one in now.served.items):
        return []
    # A database that refuses writes may have data only in its memory.
    if DATABASE.search(finding.unit) and change.how != "stopped":
        return []
    names = [finding.unit]
    if change.item.kind == "page":
        names += filter(_BACKEND.match, now.units)
    would_stay_down = {other.unit for other in findings if other.change.how == "cannot_start"}
    would_stay_down |= {name for (name, kind), problem in now.checks.items() if problem and kind == "config_test"}
    return [name for name in names if name not in would_stay_down and _runs(name, now)]


def _runs(name: str, now: Look) -> bool:
    unit = now.find(name)
    return unit is not None and unit.sub == "running" and not name.startswith((CONTAINER, SUPERVISED))


def query(names: Sequence[str], spared: Sequence[str]) -> Query:
    """Return the query that restarts services by the rules of a patch, and prints those that it has restarted."""
    script = compact(restart_functions() + Path(__file__).with_name("restart.sh").read_text("ascii"))
    patterns = " ".join(pattern for pattern in spared if pattern.isprintable())
    return Query(argv=["sh", "-c", script, "restart", patterns, *names], seconds=SECONDS)
