"""Months of schedules, rollouts and node maintenance with faults, checked against the simulation's own truth.

A site has clusters of five nodes and 25 guests. Its guests are patched each month. In the same night of every third
month its nodes are too: those of half the clusters by maintenance, the others by a rollout with reboots. A
maintenance moves the members of services by a restart, and other guests live.
"""

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any
from zoneinfo import ZoneInfo

import msgspec
from sqlalchemy import func, select

from nanny_ops.control.accounts import sessions, users
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables import core as core_tables
from nanny_ops.control.db.tables import schedule as schedule_tables
from nanny_ops.control.db.tables.rollout import rollout_targets
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import NEVER
from nanny_ops.control.rollouts import action as rollout_action
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules import schedule_service
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.schedule import ScheduleRequest
from nanny_ops.protocol.window import WindowRequest
from tests.fakes.simulated_cluster import SimulatedCluster
from tests.fakes.simulated_fleet import Job, Machine, SimulatedFleet
from tests.unit.control.cluster_site import TEAM

START = datetime(2026, 1, 1, tzinfo=UTC)
#: Zone and day of the month of each site's window; in one month the clock changes during most of them.
NIGHTS = (
    ("America/New_York", 8),
    ("Europe/Berlin", 25),
    ("Australia/Lord_Howe", 5),
    ("Asia/Kathmandu", 8),
    ("UTC", 17),
)
LENGTH, NODES, GUESTS, HOUR = timedelta(hours=3), 5, 25, 3600
RULES = ("outside a window", "two of one service", "after a halt", "quorum lost", "not accounted for")
RINGS = [
    {"tags": ["canary"], "bake_seconds": 900},
    {"percent": 25, "concurrency": 8, "max_failures": 2},
    {"concurrency": 16, "max_failures": 2, "max_failure_percent": 5},
]
_NEXT_DUE = select(func.min(schedule_tables.schedules.c.due_at))


class Year(SimulatedFleet):
    """``violations`` has what broke a rule, and ``counts`` what happened."""

    def __init__(self, database: Database, *, sites: int, clusters: int, months: int, seed: int) -> None:
        super().__init__(database, START)
        self.random, self.months = random.Random(seed), months
        self.violations: dict[str, list[str]] = {rule: [] for rule in RULES}
        self.counts: Counter[str] = Counter()
        self.clusters: dict[str, SimulatedCluster] = {}
        self.windows: dict[str, list[datetime]] = {}
        self.changing: dict[str, Job] = {}
        self.moving: dict[str, Job] = {}
        self.crashed: set[str] = set()
        self.halted: set[str] = set()
        self.patched: Counter[tuple[str | None, str]] = Counter()
        self.outage_until, self.occurrences = START, 0
        self.admin = database.write_now(
            lambda tx: sessions.as_person(tx, users.add(tx, "admin@example.com", "admin", "-", START))
        )
        for site in range(sites):
            self._add_site(site, [f"s{site}c{number}" for number in range(clusters)])
        self.services: dict[str, list[Machine]] = {}
        for machine in self.by_vmid.values():
            if machine.tags.startswith("service-"):
                self.services.setdefault(machine.tags, []).append(machine)

    def play(self, on_day: Callable[[datetime], None] = lambda _: None) -> None:
        """Let the months pass, abort what is left, and check the books."""
        while (self.now.year - START.year) * 12 + self.now.month <= self.months:
            on_day(self.now)
            self.run(24 * HOUR)
        self.database.write_now(partial(self._morning, last=True))
        self.run(24 * HOUR)
        self.database.read_now(self._account)

    def control(self, tx: Tx) -> datetime:
        if self.now < self.outage_until:
            return self.outage_until
        due = tx.connection.execute(_NEXT_DUE).scalar() or NEVER
        if due <= self.now:
            schedule_run.advance_due(tx, self.now)
        return min(due, super().control(tx))

    def begin(self, tx: Tx, job: Job) -> None:
        machine, spec, parent = job.machine, job.order.request, job.order.parent_id or ""
        self.counts[f"orders: {job.kind}"] += 1
        is_rollout, changes = parent.startswith("rollout"), job.kind in {"apply", "reboot"}
        state = rollout_store.get(tx, parent).state if is_rollout else maintenance_kind.state(tx, parent)
        self._check("after a halt", parent not in self.halted and state != "halted", job)
        if is_rollout or changes or spec.get("action") == "evacuate":  # guests are brought home at any time
            end = self.now + timedelta(seconds=spec.get("estimate_seconds", 0))
            starts = self.windows[machine.cluster][:: 1 if machine.vmid else 3]
            self._check("outside a window", any(start <= self.now and end <= start + LENGTH for start in starts), job)
        if changes:
            self._draw_fate(job)
            self._take_down(job)
        elif job.kind == "drain" and state != "aborting":
            self._restart_containers(job)
        self.later((job.end - job.start).total_seconds(), partial(self.finish, job=job))

    def finish(self, tx: Tx, job: Job) -> None:
        machine, placed = job.machine, job.order
        self.moving = {name: mover for name, mover in self.moving.items() if mover is not job}
        if self.changing.get(machine.name) is job:
            del self.changing[machine.name]
            self.clusters[machine.cluster].offline -= {machine.name} - self.crashed
        if self.now < self.outage_until or placed.agent_id in self.silent:
            self.later(300, partial(self.finish, job=job))
        elif job.kind == "drain":
            self._drain(tx, job)
        else:
            super().finish(tx, job)
            self.patched[placed.parent_id, machine.name] += job.kind == "apply" and machine.outcome == "ok"
            if job.kind == "apply" and machine.tags == "canary" and machine.outcome != "ok":
                self.halted.add(placed.parent_id or "")

    def _add_site(self, site: int, names: list[str]) -> None:
        zone, day = NIGHTS[site % len(NIGHTS)]
        starts = [
            datetime(START.year, month + 1, day, 0, 30, tzinfo=ZoneInfo(zone)).astimezone(UTC)
            for month in range(self.months)
        ]
        for index, name in enumerate(names):
            # Three services of three members in each cluster, and one that two clusters share.
            tags = [f"service-{name}x{number // 3}" for number in range(9)] + [f"service-s{site}p{index // 2}"]
            tags += ["canary" if index < 2 else ""] + [""] * (GUESTS - 11)
            nodes, guests = (
                [f"{name}n{number}" for number in range(NODES)],
                {f"{name}g{n}": tag for n, tag in enumerate(tags)},
            )
            self.add_cluster(name, nodes, guests)
            self.clusters[name] = SimulatedCluster(
                nodes, {self.machines[key].vmid or 0: self.machines[key].node for key in guests}
            )
            members = [self.machines[key] for key, tag in guests.items() if tag.startswith("service-")]
            self.clusters[name].unusual = {member.vmid or 0: {"kind": "lxc"} for member in members}
            self.windows[name] = starts
        for called, months in ((f"monthly{site}", "*"), (f"quarterly{site}", "1,4,7,10")):
            wanted = WindowRequest(
                name=called, cron=f"30 0 {day} {months} *", duration_seconds=LENGTH.seconds, time_zone=zone
            )
            self.database.write_now(partial(window_service.create, person=self.admin, request=wanted, now=START))
        self._schedule(f"guests{site}", f"monthly{site}", select={"clusters": names}, rings=RINGS)
        hosts = {"kinds": ["host"], "clusters": names[1::2]}
        self._schedule(f"hosts{site}", f"quarterly{site}", select=hosts, rings=[{"max_failures": 3}])
        for name in names[::2]:
            own = hosts | {"clusters": [name]}
            self._schedule(name, f"quarterly{site}", select=own, maintenance={"restart_containers": True})
        for start in starts:
            self._plan_faults((start - START).total_seconds(), names)

    def _schedule(self, name: str, called: str, **terms: Any) -> None:
        wanted = {"name": name, "window": called, "policy": {"mode": "apply"}, "reboot": "if-required", **terms}
        self.database.write_now(
            lambda tx: schedule_service.create(tx, self.admin, msgspec.convert(wanted, ScheduleRequest), START)
        )
        self.occurrences += len(range(0, self.months, 1 if called.startswith("monthly") else 3))

    def _plan_faults(self, start: float, names: list[str]) -> None:
        chance, between = self.random.random, self.random.randint
        for name in names:
            at, crash = start + between(-600, HOUR // 2), chance() < 0.5
            for node in self.random.sample(self.clusters[name].nodes, self.random.choice((0, 0, 0, 1, 2))):
                self.later(at, partial(self._fail, node=node, crash=crash, seconds=between(60, 3 * HOUR)))
        if chance() < 0.1:
            self.later(start + between(-HOUR, HOUR), partial(self._outage, seconds=between(600, 6 * HOUR)))
        self.later(start + 9 * HOUR, self._morning)

    def _outage(self, _tx: Tx, seconds: int) -> None:
        self.counts["faults: control plane down"] += 1
        self.outage_until = max(self.outage_until, self.now + timedelta(seconds=seconds))

    def _fail(self, tx: Tx, node: str, *, crash: bool, seconds: int) -> None:
        self.counts["faults: node down" if crash else "faults: agent cut off"] += 1
        self.silent.add(node)
        self.later(seconds, lambda _: self.silent.discard(node))
        if crash:
            self._power(tx, node, on=False)
            self.later(seconds, partial(self._power, node=node, on=True))

    def _power(self, tx: Tx, node: str, *, on: bool) -> None:
        cluster = self.clusters[self.machines[node].cluster]
        for found in (self.crashed, cluster.offline):
            (found.discard if on else found.add)(node)
        self.report(node, tx, online=int(on))
        for vmid, place in cluster.guests.items():
            self.report(self.by_vmid[vmid].name, tx, unknown_since=self.now if place in self.crashed else None)

    def _draw_fate(self, job: Job) -> None:
        machine, chance = job.machine, self.random.random
        if job.kind == "apply":
            fails = chance() < (0.08 if machine.tags == "canary" else 0.01)
            machine.outcome = self.random.choice(("script_failed", "rolled_back", "unhealthy")) if fails else "ok"
            machine.reboot_required = machine.vmid is None or chance() < 0.1
            job.end = job.start + timedelta(minutes=50 if chance() < 0.005 else self.random.randint(1, 5))
            self.counts["faults: patch failed"] += fails

    def _take_down(self, job: Job) -> None:
        machine, cluster = job.machine, self.clusters[job.machine.cluster]
        self.changing[machine.name], affected = job, [machine]
        if machine.vmid is None and job.kind == "reboot":
            cluster.offline.add(machine.name)
            self._check("quorum lost", NODES - len(cluster.offline) > NODES // 2, job)
            affected = [self.by_vmid[vmid] for vmid, node in cluster.guests.items() if node == machine.name]
        self._check_services(affected, job)

    def _restart_containers(self, job: Job) -> None:
        """Count the containers of a drain order as down while it runs; it moves its own one at a time."""
        cluster, spec = self.clusters[job.machine.cluster], job.order.request
        away = [vmid for vmid, home in cluster.homes.items() if home == job.machine.name]
        vmids = away if spec["action"] == "restore" else [move["vmid"] for move in spec["moves"]]
        containers = [self.by_vmid[vmid] for vmid in vmids if vmid in cluster.unusual]
        self._check_services(containers, job)
        self.moving |= {container.name: job for container in containers}
        self.counts["containers restarted"] += len(containers)

    def _check_services(self, affected: list[Machine], job: Job) -> None:
        for member in affected:
            others = [other for other in self.services.get(member.tags, ()) if other is not member]
            down = [
                other
                for other in others
                if other.name in self.changing
                or other.name in self.moving
                or other.node in self.clusters[other.cluster].offline
            ]
            self._check("two of one service", not down, job)

    def _drain(self, tx: Tx, job: Job) -> None:
        node, cluster = job.machine.name, self.clusters[job.machine.cluster]
        cluster.stuck = {vmid for vmid in cluster.guests if self.random.random() < 0.002}
        answer = replace(cluster.answer(node, job.order.request), claim="c")
        self.counts["faults: migration failed"] += answer.outcome != "ok"
        for vmid, place in cluster.guests.items():
            if (machine := self.by_vmid[vmid]).node != place:
                machine.node = place
                self.report(machine.name, tx, node=place)
        order_service.end(tx, HostAgent(node, TEAM, node), job.order.id, answer, self.now)

    def _morning(self, tx: Tx, *, last: bool = False) -> None:
        """Deal with most of what has halted, as an admin would; the rest stays halted."""
        for progress in rollout_store.open_of_teams(tx, [TEAM]):
            if last or (progress.state == "halted" and self.random.random() < 0.7):
                choices = rollout_view.get(tx, self.admin, progress.operation_id).actions
                rollout_action.act(
                    tx, self.admin, progress.operation_id, "abort" if last else self.random.choice(choices), self.now
                )
                self.halted.discard(progress.operation_id)
        for found in maintenance_store.open_of_team(tx, TEAM):
            if maintenance_kind.state(tx, found.id) == "halted":
                maintenance_kind.act(tx, self.admin, found.id, "abort", self.now)

    def _check(self, rule: str, holds: bool, job: Job) -> None:
        if not holds:
            self.violations[rule].append(f"{self.now}: {job.kind} of {job.machine.name} by {job.order.parent_id}")

    def _account(self, tx: Tx) -> None:
        lost, run = self.violations["not accounted for"], tx.connection.execute
        lost += run(select(core_tables.operations.c.id).where(core_tables.operations.c.status.in_(OPEN))).scalars()
        lost += [f"guest {vmid} is away" for cluster in self.clusters.values() for vmid in cluster.homes]
        for row in run(select(rollout_targets)):
            self.counts[f"targets: {row.state}"] += 1
            times = self.patched[row.operation_id, row.name]
            if (
                row.state in {"pending", "running"}
                or times > 1
                or not (times if row.state == "succeeded" else row.reason or row.outcome)
            ):
                lost.append(f"{row.name} of {row.operation_id} is {row.state} after {times} patches")
        states = run(select(schedule_tables.schedule_runs.c.state)).scalars().all()
        self.counts.update(f"windows: {state}" for state in states)
        if len(states) != self.occurrences:
            lost.append(f"{len(states)} runs for {self.occurrences} occurrences")
        told = ("rollout.halted", "rollout.continued", "rollout.overrun", "maintenance.halted", "maintenance.node_done")
        self.counts.update(
            f"events: {kind}"
            for kind in run(select(core_tables.events.c.kind).where(core_tables.events.c.kind.in_(told))).scalars()
        )
