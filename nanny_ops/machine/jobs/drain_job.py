"""Carry out a drain order."""

import shutil
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from nanny_ops.errors import MachineError, ProxmoxUnreachable
from nanny_ops.machine.drain import reading, reboot_check
from nanny_ops.machine.drain.cluster_access import POLL, ClusterAccess
from nanny_ops.machine.drain.evacuation import BOOT, Evacuation
from nanny_ops.machine.drain.journal import Journal
from nanny_ops.machine.interface.verbs import DrainJob, JobResult, ProxmoxAccess
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.row import PARSE_ERRORS, describe_unexpected
from nanny_ops.machine.proxmox.task import PACE, Pace
from nanny_ops.protocol.drain import DrainSpec, spec_problem
from nanny_ops.protocol.operation import Outcome

_FAILURES = (MachineError, OSError, *PARSE_ERRORS)
_Connect = Callable[[ProxmoxAccess], access.ApiClient]


def drain(directory: Path, job: DrainJob, path: str, connect: _Connect, pace: Pace = PACE) -> JobResult:
    """Carry out the job of a directory; ``path`` is where the node's programs are."""
    if problem := spec_problem(job.spec):
        return _result(Outcome.REFUSED, problem)
    if shutil.which("pvesh", path=path) is None:
        return _result(Outcome.NO_PROXMOX, "This is not a Proxmox VE node; patch it with 'nanny-ops patch HOST'.")
    environ = {"PATH": path, "LC_ALL": "C", "HOME": "/root"}
    try:
        # The dry run of a reboot asks as the reboot does, whatever the token may read.
        credentials = None if job.spec.action == "reboot-check" else access.read(directory.parent)
        if credentials is None:
            return execute(directory, job.spec, ClusterAccess(Pvesh(environ=environ), environ, pace=pace))
        seconds = BOOT if job.spec.action == "start" else 0
        with closing(_connect_within(seconds, connect, credentials.access, pace)) as api:
            return execute(directory, job.spec, ClusterAccess(api, environ, pace=pace))
    except MachineError as error:
        is_repeated = job.spec.action == "check" and isinstance(error, ProxmoxUnreachable)
        return _result(Outcome.BLOCKED if is_repeated else Outcome.NO_PROXMOX, error.message)


def _connect_within(seconds: float, connect: _Connect, settings: ProxmoxAccess, pace: Pace) -> access.ApiClient:
    """Return a client. After a boot the agent may run before /etc/pve is mounted, which holds the API's certificate."""
    until = pace.tick() + seconds
    while pace.tick() < until:
        with suppress(ProxmoxUnreachable):
            return connect(settings)
        pace.sleep(POLL)
    return connect(settings)


def execute(directory: Path, spec: DrainSpec, cluster: ClusterAccess) -> JobResult:
    """Do what a spec says. A check that fails is ``blocked``, since it has changed nothing and is tried again."""
    if spec.action == "reboot-check":
        return JobResult(outcome=Outcome.OK.value, reason="", reading=reboot_check.dry_run(cluster))
    try:
        journal = Journal(directory.parent, spec.maintenance_id)
        if spec.action == "check":
            answer = reading.read(cluster, spec.guests, journal, rebooting=not spec.without_reboot)
            return JobResult(outcome=Outcome.OK.value, reason="", reading=answer)
    except _FAILURES as error:
        return _result(Outcome.BLOCKED if spec.action == "check" else Outcome.PARTIAL, _describe(error))
    work, vmids, found = Evacuation(directory, spec, cluster, journal), {*spec.guests, *journal.guests}, None
    try:
        {"evacuate": work.evacuate, "start": work.start, "restore": work.restore}[spec.action]()
    except _FAILURES as error:
        work.problems.append(_describe(error))
    with suppress(*_FAILURES):  # the next check tells where the guests are
        found = reading.locate(cluster, vmids, journal)
    failure = Outcome.CANCELLED if work.cancelled else Outcome.TIMED_OUT if work.timed_out else Outcome.PARTIAL
    reason = " ".join([*work.problems, *sorted(work.notes)])
    return JobResult(outcome=(failure if work.problems else Outcome.OK).value, reason=reason, reading=found)


def _describe(error: Exception) -> str:
    return str(error) if isinstance(error, MachineError | OSError) else describe_unexpected("the cluster", error)


def _result(outcome: Outcome, reason: str) -> JobResult:
    return JobResult(outcome=outcome.value, reason=reason)
