"""Choose the running services whose restart may bring a lost function back, and restart them."""

import re
import shlex
from collections.abc import Sequence
from pathlib import Path

from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.finding import Finding
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import SUPERVISED, manager_of
from nanny_ops.machine.procedure.target_query import Query
from nanny_ops.patch_scripts.assembled import compact, restart_functions
from nanny_ops.protocol.agents.restart import DATABASE
from nanny_ops.protocol.patch_report import LATENT

#: Seconds for the restarts of one look; the watch waits for a service that takes longer.
SECONDS = 120
#: Services that make the pages of a web server, and have none of their own that could be asked.
_BACKEND = re.compile(r"php[\d.]*-fpm|uwsgi|gunicorn|fcgiwrap")


def services_for(finding: Finding, findings: Sequence[Finding], now: Sample) -> list[str]:
    """Return the services to restart for one of a look's findings; none if that is useless or may do harm."""
    change = finding.change
    if finding.may_be_drawn or change.how in (*LATENT, "crashing", "unsteady"):
        return []
    if finding.unit.startswith(CONTAINER):
        if finding.weight != "lost":  # a firm loss is that of a container that has only just started
            return []
    elif finding.explains and not any(one.unit == finding.unit and one.kind != "service" for one in now.served.items):
        return []  # a service that has opened nothing yet may be in the midst of a migration
    names = [finding.unit]
    if change.item.kind == "page":
        names += filter(_BACKEND.match, now.units)
    return [name for name in names if _runs(name, now) and is_harmless(name, findings, now)]


def is_harmless(name: str, findings: Sequence[Finding], now: Sample) -> bool:
    """Return whether a running service would come back from a restart, with all its data."""
    troubles = {finding.change.how for finding in findings if finding.unit == name}
    # A database that refuses writes may have data only in its memory.
    if DATABASE.search(name) and "stopped" not in troubles:
        return False
    return "cannot_start" not in troubles and not now.checks.get((name, "config_test"))


def _runs(name: str, now: Sample) -> bool:
    unit = now.find(name)
    return unit is not None and unit.sub == "running" and not name.startswith(SUPERVISED) and not manager_of(name)


def query(names: Sequence[str], spared: Sequence[str]) -> Query:
    """Return the query that restarts services by the rules of a patch, and prints those that it has restarted."""
    databases = f"databases={shlex.quote(DATABASE.pattern)}\n"
    script = compact(databases + restart_functions() + Path(__file__).with_name("restart.sh").read_text("ascii"))
    patterns = " ".join(pattern for pattern in spared if pattern.isprintable())
    return Query(argv=["sh", "-c", script, "restart", patterns, *names], seconds=SECONDS)
