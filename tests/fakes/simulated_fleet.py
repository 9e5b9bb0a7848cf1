"""Clusters in virtual time. Their agents call the control plane's services for leases and results.

The inventory is written straight to the store; everything that decides is the product's own code.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from heapq import heappop, heappush
from itertools import count
from typing import Any

import msgspec
from sqlalchemy import select, update

from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables import core as core_tables
from nanny_ops.control.db.tables import proxmox as proxmox_tables
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.orders import leases, order_service, parent
from nanny_ops.control.orders.store import wakeup_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching import result
from nanny_ops.control.rollouts import action as rollout_action
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.scripts import scripts
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.logic import remedy
from nanny_ops.protocol.logic.progress import RUNNING, WATCH
from nanny_ops.protocol.operation import GOOD, OPEN, Ack
from nanny_ops.protocol.order import OrderResult
from nanny_ops.protocol.patch import PackageChange, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, ProbeResult, Protection, ServiceChange, Step
from nanny_ops.protocol.reboot import RebootResult
from nanny_ops.protocol.remedies import Remedies
from nanny_ops.protocol.rollout import Rollout, RolloutAction, RolloutRequest, RolloutTarget
from tests.unit.control.cluster_site import PERSON, TEAM, guest

_ORDERS = core_tables.operations
_OPEN = select(_ORDERS).where(_ORDERS.c.status.in_(OPEN), _ORDERS.c.agent_id.is_not(None))
HEARTBEAT = timedelta(seconds=30)
#: Whether an update is a security fix; that of Docker comes from a repository that does not say.
RATINGS = {"openssl": True, "docker-ce": None}


@dataclass
class Machine:
    """A node or a container, and how its next orders go."""

    name: str
    cluster: str
    node: str
    vmid: int | None = None
    tags: str = ""
    seconds: int = 60
    outcome: str = "ok"
    reboot_outcome: str = "ok"
    reboot_required: bool | None = False
    healthy: bool = True
    boot_services: list[str] = field(default_factory=list)
    service_changes: list[ServiceChange] | None = None
    #: What a patch gets that asks for a protection.
    protection: Protection = field(default_factory=lambda: Protection(kind="snapshot"))
    packages: dict[str, str] = field(default_factory=lambda: {"openssl": "3.0.2"})
    #: Further fields of the report of a patch, and of a dry run.
    reported: dict[str, Any] = field(default_factory=dict)
    probed: dict[str, Any] = field(default_factory=dict)
    rollback_outcome: str = "ok"
    #: The end that its node names for a reboot; an agent before 0.5.0 names none.
    reboot_end: str = ""
    #: The result of a reboot that asks for a kernel trial.
    trial: KernelTrial | None = None
    #: The pending changes that its next reboot applies.
    pending_changes: list[str] = field(default_factory=list)
    #: By the kind of a job: the outcome and the end of its next ones, which are prevented and change nothing.
    prevented: dict[str, list[tuple[str, str]]] = field(default_factory=dict)
    probed_after_rollback: dict[str, Any] = field(default_factory=dict)
    #: Seconds after which a patch reports that it only watches; it does not if this is None.
    watches_after: int | None = None


@dataclass
class Job:
    """An order that an agent has begun; ``kind`` is apply, dry-run, undo or the kind of the order."""

    order: StoredOrder
    machine: Machine
    kind: str
    start: datetime
    end: datetime


class SimulatedFleet:
    """The fleet of the default team; the ID of an agent is the name of its node."""

    def __init__(self, database: Database, now: datetime) -> None:
        self.database, self.now = database, now
        self.machines: dict[str, Machine] = {}
        self.by_vmid: dict[int, Machine] = {}
        #: Agents that cannot reach the control plane.
        self.silent: set[str] = set()
        self.jobs: list[Job] = []
        self._timers: list[tuple[datetime, int, Callable[[Tx], object]]] = []
        self._numbers, self._beat = count(), now
        self._ask_at: dict[str, datetime] = {}
        database.write_now(lambda tx: scripts.ship(tx, now))

    def add_cluster(self, name: str, nodes: list[str], guests: dict[str, str]) -> None:
        """Add nodes, and containers with their tags, which go to the nodes in turn."""
        at = self.now

        def write(tx: Tx) -> None:
            proxmox_store.put(
                tx, proxmox_store.Cluster(name, TEAM, name, name, len(nodes), 1, 1, {}, nodes[0], at, at), known=False
            )
            for node in nodes:
                self.machines[node] = Machine(node, name, node)
                more: dict[str, Any] = {"cluster_pk": name, "last_seen": at}
                agent_store.add(
                    tx,
                    agent_store.Agent(
                        node, TEAM, node, "debian", "debian", "1", "", "", "linux", [], "active", at, **more
                    ),
                )
                inventory_store.put_reporter(
                    tx, inventory_store.Reporter(node, TEAM, name, node, at, at, NEVER), known=False
                )
                proxmox_store.put(
                    tx, proxmox_store.Node(node, TEAM, name, name, node, "", 1, "9.0", {}, node, at, at), known=False
                )
            for number, (called, tags) in enumerate(guests.items()):
                vmid, node = 100 + len(self.by_vmid), nodes[number % len(nodes)]
                self.machines[called] = self.by_vmid[vmid] = Machine(called, name, node, vmid, tags)
                inventory_store.add_guests(
                    tx, [guest(vmid, called, node, at, scope=name, cluster_pk=name, tags=tags, reported_by=node)]
                )

        self.database.write_now(write)

    def report(self, name: str, tx: Tx | None = None, **values: Any) -> None:
        """Change what the inventory says of a guest, a node or a cluster."""
        machine = self.machines.get(name)
        table = (
            proxmox_tables.clusters
            if machine is None
            else proxmox_tables.guests
            if machine.vmid
            else proxmox_tables.nodes
        )
        statement = update(table).where(table.c.id == (f"guest-{machine.vmid}" if machine and machine.vmid else name))
        if tx is None:
            self.database.write_now(lambda tx: tx.connection.execute(statement, values))
        else:
            tx.connection.execute(statement, values)

    def start(self, **fields: Any) -> str:
        """Start a rollout, by default of updates on all guests, and return its ID."""
        return self.database.write_now(lambda tx: rollout_kind.start(tx, PERSON, request(**fields), self.now)).id

    def act(self, rollout_id: str, action: RolloutAction, person: Person = PERSON) -> Rollout:
        return self.database.write_now(lambda tx: rollout_action.act(tx, person, rollout_id, action, self.now))

    def get(self, rollout_id: str) -> Rollout:
        return self.database.read_now(lambda tx: rollout_view.get(tx, PERSON, rollout_id))

    def targets(self, rollout_id: str) -> dict[str, RolloutTarget]:
        found, _ = self.database.read_now(lambda tx: rollout_view.targets(tx, PERSON, rollout_id, 10_000, 0))
        return {target.name: target for target in found}

    def begun(self, kind: str = "apply") -> list[str]:
        """Return the machines on which such a job has begun, in order."""
        return [job.machine.name for job in self.jobs if job.kind == kind]

    def events(self) -> list[str]:
        """Return the events of rollouts, in order and without their prefix."""
        query = (
            select(core_tables.events.c.kind)
            .where(core_tables.events.c.kind.like("rollout.%"))
            .order_by(core_tables.events.c.seq)
        )
        kinds = self.database.read_now(lambda tx: tx.connection.execute(query).scalars().all())
        return [kind.removeprefix("rollout.") for kind in kinds]

    def later(self, seconds: float, action: Callable[[Tx], object]) -> None:
        heappush(self._timers, (self.now + timedelta(seconds=seconds), next(self._numbers), action))

    def run(self, seconds: float = 7200) -> None:
        """Let time pass; it jumps from one thing that happens to the next."""
        end = self.now + timedelta(seconds=seconds)

        def play(tx: Tx) -> None:
            while (following := self._moment(tx)) <= end:
                self.now = max(self.now, following)

        self.database.write_now(play)
        self.now = end

    def control(self, tx: Tx) -> datetime:
        """Let the control plane and the agents do what is due; return when there is more."""
        parent.advance_due(tx, self.now)
        times = []
        rows = sorted(tx.connection.execute(_OPEN), key=lambda row: (row.created_at, row.target, row.agent_id))
        for row in rows:
            times.append(row.expires_at)
            if row.status != "running" and row.agent_id not in self.silent:
                if self._ask_at.get(row.id, self.now) <= self.now:
                    self._ask(tx, StoredOrder(**row._mapping))
                times += [self._ask_at[row.id]] if row.id in self._ask_at else []
        if any(row.expires_at <= self.now for row in rows):
            leases.sweep(tx, self.now)
        return min([*times, wakeup_store.first(tx) or NEVER])

    def begin(self, tx: Tx, job: Job) -> None:
        """Begin a job for which its agent has the lease."""
        del tx
        self.jobs.append(job)
        if job.kind == "apply" and job.machine.watches_after is not None:
            agent, steps = HostAgent(job.order.agent_id, TEAM, job.order.agent_id), [Step(name=WATCH, outcome=RUNNING)]
            self.later(
                job.machine.watches_after, lambda tx: result.report_steps(tx, agent, job.order.id, steps, self.now)
            )
        self.later((job.end - job.start).total_seconds(), lambda tx: self.finish(tx, job))

    def finish(self, tx: Tx, job: Job) -> None:
        """Report the result of a job, as soon as its agent can."""
        placed, machine = job.order, job.machine
        agent = HostAgent(placed.agent_id, TEAM, placed.agent_id)
        if agent.id in self.silent:
            self.later(120, lambda tx: self.finish(tx, job))
        elif machine.prevented.get(job.kind):
            self._prevent(tx, agent, job, *machine.prevented[job.kind].pop(0))
        elif job.kind == "reboot":
            order_service.end(
                tx,
                agent,
                placed.id,
                RebootResult(
                    outcome=machine.reboot_outcome,
                    before="a",
                    after="b",
                    end=machine.reboot_end,
                    trial=machine.trial if placed.request.get("kernel_trial") else None,
                    applied_changes=machine.pending_changes,
                    claim="c",
                ),
                self.now,
            )
            machine.pending_changes = []
            heard = update(proxmox_tables.reporters).where(proxmox_tables.reporters.c.agent_id == agent.id)
            self.later(20, lambda tx: tx.connection.execute(heard, {"heard_at": self.now}))
        elif job.kind == "rollback":
            order_service.end(tx, agent, placed.id, OrderResult(outcome=machine.rollback_outcome, claim="c"), self.now)
            machine.probed = machine.probed_after_rollback
        else:
            done = _undo_result(job) if job.kind == "undo" else _patch_result(job)
            result.ingest(tx, agent, placed.id, done, placed.id, self.now)

    def _prevent(self, tx: Tx, agent: HostAgent, job: Job, outcome: str, end: str) -> None:
        key = job.order.id
        if job.kind == "reboot":
            order_service.end(tx, agent, key, RebootResult(outcome=outcome, end=end, claim="c"), self.now)
        elif job.kind == "rollback":
            order_service.end(tx, agent, key, OrderResult(outcome=outcome, claim="c"), self.now)
        else:
            report = PatchReport(end=end, steps=[Step(name="preflight", outcome="failed")])
            ended = ResultMetadata(operation_id=key, success=False, outcome=outcome, claim="c", report=report)
            result.ingest(tx, agent, key, ended, key, self.now)

    def _moment(self, tx: Tx) -> datetime:
        while self._timers and self._timers[0][0] <= self.now:
            heappop(self._timers)[2](tx)
        if self.now >= self._beat + HEARTBEAT:
            self._beat = self.now
            heard = update(core_tables.agents).where(core_tables.agents.c.id.not_in(self.silent))
            tx.connection.execute(heard, {"last_seen": self.now})
        return min([self.control(tx), *(timer[0] for timer in self._timers[:1])])

    def _ask(self, tx: Tx, placed: StoredOrder) -> None:
        self._ask_at.pop(placed.id, None)
        agent = HostAgent(placed.agent_id, TEAM, placed.agent_id)
        reply = leases.acknowledge(tx, agent, placed.id, Ack(state="running", claim="c", amends=True), self.now)
        if reply.answer is None or not reply.answer.proceed:
            self._ask_at[placed.id] = self.now + timedelta(seconds=leases.RETRY_AFTER)
            return
        machine = self.by_vmid[placed.vmid] if placed.vmid else self.machines[agent.id]
        kind = placed.request["mode"] if placed.kind == "patch" else placed.kind
        kind = "undo" if placed.request.get("undo") else kind
        self.begin(
            tx,
            Job(
                placed,
                machine,
                kind,
                self.now,
                self.now + timedelta(seconds={"apply": machine.seconds, "undo": 1}.get(kind, 30)),
            ),
        )


def request(**fields: Any) -> RolloutRequest:
    """Return a request, by default for updates on all guests."""
    return msgspec.convert({"policy": {"mode": "apply"}, "all": True, **fields}, RolloutRequest)


def _undo_result(job: Job) -> ResultMetadata:
    """Return the result of a repair on a machine without saved packages, so that no downgrade is possible."""
    spec, found = job.order.request_as(PatchSpec), PatchReport(**job.machine.probed)
    done = ResultMetadata(operation_id=job.order.id, success=True, outcome="nothing_to_do", claim="c")
    if not spec.undo.for_clients and (found.watch is None or found.watch.result != "broken"):
        return replace(done, report=replace(found, end="done"))
    facts = remedy.Facts(
        was_rolled_back=spec.was_rolled_back,
        has_snapshot=job.machine.protection.kind == "snapshot",
        shares_volume=bool(spec.served_storages),
    )
    chosen = remedy.choose(facts)
    found = replace(found, end="unhealthy", remedies=Remedies(last=chosen.remedy, reason=chosen.reason))
    return replace(done, success=False, outcome="unhealthy", report=found)


def _patch_result(job: Job) -> ResultMetadata:
    machine, spec = job.machine, job.order.request
    outcome = machine.outcome if job.kind == "apply" else "ok" if machine.packages else "nothing_to_do"
    probes = [ProbeResult(name="tcp 80", stage="before", healthy=machine.healthy)] if spec.get("probes") else []
    units = [probe["unit"] for probe in spec.get("probes", []) if probe.get("unit") in machine.boot_services]
    probes += [ProbeResult(name=f"unit {unit}", stage="before", healthy=machine.healthy) for unit in units]
    if job.kind == "apply":
        probes += [replace(probe, stage="after") for probe in probes]
    protection = machine.protection if spec.get("protect", "none") != "none" and job.kind == "apply" else None
    return ResultMetadata(
        operation_id=job.order.id,
        success=outcome in GOOD,
        outcome=outcome,
        claim="c",
        duration=(job.end - job.start) // timedelta(milliseconds=1),
        package_list=[
            PackageChange(name=name, old_version="1.0", version=version, security=RATINGS.get(name, False))
            for name, version in machine.packages.items()
        ],
        report=PatchReport(
            reboot_required=machine.reboot_required,
            probes=probes,
            protection=protection,
            boot_services=machine.boot_services,
            **(
                {"service_changes": machine.service_changes} | machine.reported
                if job.kind == "apply"
                else machine.probed
            ),
        ),
    )
