"""Check a guest around the change of a server that it uses, and restart the services that do not reconnect.

One dry run keeps the guest's state before that change, and later ones compare with it. Their result is about the
server, so it is no part of this guest's own verdict.
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Item
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import reachability, shell, target_query
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health import difference, fetching, sample
from nanny_ops.machine.procedure.health.asking import caller
from nanny_ops.machine.procedure.health.baseline import Baseline, BaselineStore
from nanny_ops.machine.procedure.health.finding import RETRYING, SILENT, Finding, loss
from nanny_ops.machine.procedure.health.network.outage import SYMPTOMS
from nanny_ops.machine.procedure.health.remedy import restart
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol.agents.restart import unit_problem
from nanny_ops.protocol.dependency import BROKER_PORTS, MAX_RESTARTS, ClientCheck, ClientResult, is_service_port
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import LATENT

#: Seconds that a client gets to reconnect by itself, and between two looks.
GRACE, PAUSE = 30, 10
#: Their restart would end the jobs, logins or containers that they run.
_RUNNERS = re.compile(r"(sshd?|cron(d|ie)?|atd|rc.local|docker|containerd|dbus.*|user@.*|qemu-guest-agent)(\.service)?")


def run(context: JobContext, check: ClientCheck) -> str:
    """Carry out a check, and record its result. Raises StepFailed if the order is cancelled."""
    try:
        result = _compare(context, check) if check.baseline else _keep_baseline(context)
    except (MachineError, StepFailed, OSError) as error:
        context.check_cancelled()
        result = ClientResult(reason=str(error))
    result = replace(result, reason=plain(result.reason)[:1000])
    context.remember(as_client=result)
    return f"As a client it is {result.result}. {result.reason}".strip()


def _store(context: JobContext) -> BaselineStore:
    return replace(BaselineStore.of(context), folder="client-baselines")


def _keep_baseline(context: JobContext) -> ClientResult:
    seen = fetching.first(context, sample.parse(target_query.run_queries(context.target, sample.queries(None))))
    seen = replace(seen, answers=caller.first(context, seen))
    _store(context).write(context.job.vmid, Baseline(order_id=context.job.job_id, before=seen))
    context.remember(connections=seen.network.connections())
    return ClientResult(result="healthy")


def _compare(context: JobContext, check: ClientCheck) -> ClientResult:
    baseline = _store(context).read(context.job.vmid, check.baseline)
    if baseline is None:
        return ClientResult(reason="The node has no record of the client's services from before the server's patch.")
    client = _Client(context, replace(baseline, spared=check.spared), check.server_addresses)
    findings = client.wait(GRACE)
    wanted = client.to_restart(findings)
    restarted = client.restart(wanted) if check.may_restart else []
    if findings:
        findings = client.wait(SILENT if restarted else RETRYING)
    if restarted:
        BaselineStore.of(context).forget_last_look(context.job.vmid)  # else its recheck would see a crash
    if not findings:
        return ClientResult(result="restarted" if restarted else "healthy", restarted=restarted)
    if why := reachability.why_lost(context):
        return ClientResult(reason=why, restarted=restarted)
    # Any restart of a server can leave a client behind, so only one that was restarted speaks against the update.
    is_proven = bool(restarted) and restarted == wanted and any(map(_is_lost_function, findings))
    reason = profile.listed([finding.change.text for finding in findings], "; ")
    return ClientResult(result="broken" if is_proven else "unwell", restarted=restarted, reason=f"{reason}.")


def _is_lost_function(finding: Finding) -> bool:
    return finding.change.lost and (finding.weight != "weak" or finding.change.item.kind in SYMPTOMS)


class _Client:
    """A guest with its state before the change of one server."""

    def __init__(self, context: JobContext, baseline: Baseline, addresses: list[str]) -> None:
        self._context = context
        self._baseline = baseline
        self._unsteady = health_baseline.unsteady(context, baseline)
        outbound = baseline.before.network.outbound
        self._peers = [peer for peer in outbound if peer.address in addresses and is_service_port(peer.port)]
        self._owners = sorted({peer.owner for peer in self._peers if self._is_service(peer.owner)})
        #: The last look, and all its findings.
        self._seen = baseline.before
        self._differences: list[Finding] = []

    def wait(self, seconds: float) -> list[Finding]:
        """Look until nothing is wrong or the time is over, and return what is wrong then."""
        until = self._context.pace.tick() + seconds
        while (findings := self._look()) and self._context.pace.tick() < until:
            self._context.wait(PAUSE)
        return findings

    def to_restart(self, findings: list[Finding]) -> list[str]:
        """Return the services that were connected to the server; if none is known, those that fail."""
        if not findings:
            return []
        failing = {one.unit for one in findings if one.change.lost and self._is_service(one.unit)}
        if failing and failing.issubset(self._owners):
            return sorted(failing)
        return self._owners or sorted(failing)

    def restart(self, names: list[str]) -> list[str]:
        """Start the services that are down, restart those that a patch would restart too, and return both."""
        allowed = [name for name in names if not (self._baseline.spares(name) or unit_problem(name))][:MAX_RESTARTS]
        target, done = self._context.target, []
        if down := [name for name in allowed if (unit := self._seen.find(name)) and not unit.is_up]:
            (answer,) = target_query.run_queries(target, [shell.query("start", *down, seconds=90, max_output=1)])
            done += down if answer.code == 0 else []
        # A client has no snapshot, so nothing would bring back a service that its restart leaves down.
        harmless = [name for name in allowed if restart.is_harmless(name, self._differences, self._seen)]
        if running := [name for name in harmless if name not in down]:
            (answer,) = target_query.run_queries(target, [restart.query(running, self._baseline.spared)])
            done += answer.output.splitlines()
        if done:
            self._context.wait(PAUSE)
        return [name for name in allowed if name in done]

    def _is_service(self, name: str) -> bool:
        """Return whether a name is that of a lasting service; the restart of a job would run it again."""
        if not name or _RUNNERS.fullmatch(name) or ("service", name) in self._unsteady:
            return False
        before = self._baseline.before
        unit = before.find(name)
        if unit is None:
            return not before.has_systemd
        return unit.is_up and not unit.is_at_work

    def _look(self) -> list[Finding]:
        # Each look stands alone, since a client may well crash for as long as its server is away.
        context, course = self._context, Course(self._baseline.before)
        seen = sample.parse(target_query.run_queries(context.target, sample.queries(course.before)))
        seen = fetching.again(context, course, seen, is_carried=False)
        seen = replace(seen, answers=caller.again(context, course, seen))
        course.add(seen, context.pace.tick())
        self._seen, self._differences = seen, difference.find(course, seen, self._unsteady)
        found = [one for one in self._differences if self._counts(one, seen)]
        return [*found, *self._disconnected(seen)]

    def _counts(self, finding: Finding, seen: Sample) -> bool:
        unit = seen.find(finding.unit)
        has_recovered = finding.change.how == "crashing" and unit is not None and unit.is_up
        if finding.change.how in LATENT or has_recovered:
            return False
        return _is_lost_function(finding) or (finding.weight == "starting" and finding.unit in self._owners)

    def _disconnected(self, seen: Sample) -> Iterator[Finding]:
        """Yield the services that have not connected again; a database's client may wait until it needs that."""
        connected = {(peer.owner, peer.port) for peer in seen.network.outbound if peer.is_open}
        kept = {(peer.owner, peer.port) for peer in self._peers if peer.is_open and peer.owner in self._owners}
        for owner, port in sorted(kept - connected):
            item, predicate = Item("service", owner, ""), f"has not connected to port {port} again"
            if port in BROKER_PORTS:
                yield loss(item, "changed", predicate, "lost", 0)
            elif seen.errors.get(owner) and not self._baseline.before.errors.get(owner):
                yield loss(item, "changed", f"{predicate}, and logs errors", "weak", 0)
