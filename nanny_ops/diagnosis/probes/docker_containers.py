"""Docker's containers that have failed, keep restarting or are unhealthy, with what their logs say."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.process_table import guest_of, processes
from nanny_ops.diagnosis.sources.unit_table import failure_reason
from nanny_ops.diagnosis.survey import Survey, optional

#: Containers whose logs are read.
MAX_LOGS = 4
_LIST = "docker ps --all --format '{{.Names}} {{.Status}}'"
_STATE = "docker inspect --format '{{.Name}} {{.RestartCount}} {{.State.OOMKilled}} {{json .State.Error}}'"
#: A container that was started a moment ago may be between two crashes.
_DOUBTFUL = re.compile(r"Restarting|Dead|Created|Exited \([1-9]|Up .*(unhealthy|second)")
#: ``docker stop`` ends a container with one of these codes.
_STOPPED = re.compile(r"Exited \((137|143)\)|Created")


@dataclass(kw_only=True)
class DockerContainer:
    """A container that does not work; ``recent`` unless it ended days ago."""

    container: str
    status: str
    restarts: int
    out_of_memory: bool
    error: str
    recent: bool
    named: bool


def failing(survey: Survey) -> Iterator[DockerContainer]:
    """Measure the containers of a running engine; asking a stopped one would start it through its socket."""
    table = optional(processes, survey) or {}
    if not any(process.name == "dockerd" and not guest_of(process.group) for process in table.values()):
        return
    listed = survey.run(_LIST).require().findall(r"^(\w[\w.-]*) (.+)$")
    doubtful = {name: status for name, status in listed if _DOUBTFUL.match(status)}
    named = {name for name in doubtful if survey.mentions(word for word in re.split(r"[_.-]", name) if word[2:])}
    order = sorted(doubtful, key=lambda name: (name not in named, not doubtful[name].startswith("Restarting")))[:40]
    if not order:
        return
    found = []
    for name, restarts, killed, error in survey.run(" ".join([_STATE, *order])).findall(r'^/(\S+) (\d+) (\w+) "(.*)"$'):
        status = doubtful[name]
        is_fresh = status.startswith("Up") and "unhealthy" not in status and int(restarts) < 2
        if error or killed == "true" or not (is_fresh or _STOPPED.match(status)):
            found.append((name, status, int(restarts), killed == "true", error))
    logs = [survey.run(f"docker logs --tail 40 {name}") for name, *_ in found[:MAX_LOGS]]
    for (name, status, restarts, is_killed, error), log in zip(found, logs, strict=False):
        said = error or failure_reason([LogLine(name, line) for line in log.lines]) or "".join(log.lines[-1:])
        yield DockerContainer(
            container=name,
            status=status,
            restarts=restarts,
            out_of_memory=is_killed,
            error=said or "its log is empty",
            recent=not re.search(r"(day|week|month|year)s? ago", status),
            named=name in named,
        )


PROBES = (Probe("docker_container", "services", DockerContainer, failing),)
