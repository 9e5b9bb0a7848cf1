"""All that the overview and ``nanny-ops status`` are made of."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import failures, order_history, running
from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.activity.order_history import NamedOrder
from nanny_ops.control.activity.running import RunningWork
from nanny_ops.control.activity.store import STOPPED
from nanny_ops.control.advisories import attention as cve_attention
from nanny_ops.control.agents import agent_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.findings import finding_service
from nanny_ops.control.fleet import agent_problem, fleet, guest_search, left_alone, shared_services
from nanny_ops.control.fleet.guest_search import Entry
from nanny_ops.control.fleet.patch_status import Assessment
from nanny_ops.control.fleet.shared_services import SharedServices
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.store.storage_store import StorageFilter
from nanny_ops.control.fleet.store.task_store import TaskFilter
from nanny_ops.control.guest_state import held, present, seen
from nanny_ops.control.guest_state.history import NOT_RUN, History
from nanny_ops.control.guest_state.present import State
from nanny_ops.control.guest_state.store import machines
from nanny_ops.control.holds.interface import ChosenHolds, DangerousPins, dangerous_pins_of_teams
from nanny_ops.control.installation import problems as installation_problems
from nanny_ops.control.installation.problem import Problem
from nanny_ops.control.maintenance import guest
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.interface import waiting_upgrades
from nanny_ops.control.rollouts import halt as rollout_halt
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.schedules import next_run, work
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.finding import Finding
from nanny_ops.protocol.maintenance import MaintenanceNode
from nanny_ops.protocol.repair_wait import RepairWait
from nanny_ops.protocol.rollout import Rollout
from nanny_ops.protocol.schedule import Schedule
from nanny_ops.protocol.text.clock import stamp

#: How long a failed task, or an order other than a patch, is listed: from Friday night to Monday.
FAILURES_FOR = timedelta(days=3)
#: Examples of each kind.
MAX_SHOWN = 5
#: Schedules that are read.
MAX_SCHEDULES = 200
#: Failed tasks that are read; the attempts at one thing are shown as one.
MAX_TASKS = 100
#: Failed orders that are read.
MAX_FAILURES = 100
#: The states in which a maintenance goes on by itself.
AT_WORK = ("running", "aborting")


@dataclass(frozen=True)
class Overview:
    """The state of a person's teams; ``hosts`` is by the id of their agent."""

    clusters: list[dict[str, Any]]
    #: Those that are offline, or whose status is unknown.
    nodes: list[dict[str, Any]]
    full_storages: list[dict[str, Any]]
    failed_tasks: list[dict[str, Any]]
    #: Those that are not revoked.
    agents: list[Agent]
    #: The ids of the healthy agents in the clusters whose status is unknown.
    successors: set[str]
    hosts: dict[str, Assessment]
    guests: list[Entry]
    rollouts: list[Rollout]
    #: The halted and paused maintenances.
    maintenances: list[NamedOrder]
    #: By the id of each of those, and of one that was aborted by force: the settings and guests that it has left.
    left_by_maintenance: dict[str, list[str]]
    #: The id of the cluster and the name of each node that an open maintenance has drained.
    drained_nodes: set[tuple[str, str]]
    #: By the id of its cluster, the drained node on which a maintenance is at work.
    in_maintenance: dict[str, MaintenanceNode]
    #: Ceph and HA by the id of their cluster.
    shared: dict[str, SharedServices]
    schedules: list[Schedule]
    #: Upgrades that wait for a repair.
    waits: list[tuple[NamedOrder, RepairWait]]
    history: History
    #: The items of guests and hosts, the worst first: those that are listed, and those that were marked as seen.
    states: list[State]
    seen: list[State]
    #: Failed orders that are of no guest or host, and the number of all that no item tells.
    failures: list[NamedOrder]
    failure_count: int
    cves: cve_attention.CveAttention
    #: Open and muted findings.
    findings: list[Finding]
    installation: list[Problem]
    held: held.HeldUpdates
    #: By the id of a listed machine: the rollout that it has halted, and whether the schedule goes on by itself.
    halts: dict[str, tuple[Rollout, bool]]
    #: The ids of the guests that the admin has excluded, or has left out of their schedules.
    unpatched: set[str]
    #: The ids of the machines that a schedule is to give their security updates within a week.
    due_soon: set[str]
    #: By the name of a machine, what its last regression check could not read.
    unread: dict[str, str]
    weak_symptoms: list[str]
    pin_warnings: list[DangerousPins]
    running: RunningWork

    @property
    def broken(self) -> list[State]:
        """Return the items of the machines that need repair, seen or not."""
        return [state for state in (*self.states, *self.seen) if state.needs_repair]

    @cached_property
    def broken_ids(self) -> set[str]:
        """Return the ids of the machines that need repair."""
        return {state.machine.id for state in self.broken}


def load(tx: Tx, person: Person, settings: Settings, now: datetime) -> Overview:
    """Return the overview."""
    active = [agent for agent in agent_store.of_teams(tx, person.teams) if agent.status != "revoked"]
    guests, hosts = guest_search.load_with_hosts(tx, person, active, now)
    summaries = [entry.guest for entry in guests]
    left_alone.read_ahead(tx, person.teams, summaries)
    maintenances, _ = order_history.page(tx, order_history.visible(person, "maintenance", state="open"), fleet.MAX_ROWS)
    tasks = fleet.tasks(tx, person, MAX_TASKS, 0, TaskFilter(), now).items
    schedules, _ = schedule_view.page(tx, person, MAX_SCHEDULES, 0, "", now)
    stopped = [row for state in STOPPED for row in rollout_view.page(tx, person, MAX_SHOWN, 0, state=state)[0]]
    unpatched = {key for team_id in person.teams for key in schedule_cover.unpatched_by_choice(tx, team_id, now)}
    history = History(tx, person.teams, machines(summaries, active), settings, now)
    holds = ChosenHolds(tx, person.teams, settings, now, unpatched)
    failed, count = activity_store.standing_failures(
        tx, order_history.visible(person), now - FAILURES_FOR, MAX_FAILURES
    )
    by_id = present.find(tx, person, history, holds, now)
    by_id, others = failures.merge(by_id, history.machines, order_history.with_names(tx, failed))
    states = sorted(by_id.values(), key=lambda state: state.rank)
    marked = seen.among(tx, states)
    unseen = [state for state in states if state.machine.id not in marked]
    halts = _halts(tx, stopped, [state for state in unseen if state.tone != "ok"][:MAX_SHOWN])
    is_halted = bool(stopped) or any(row.state in STOPPED for row in maintenances)
    progress = _progress(tx, person, now)
    clusters = fleet.clusters(tx, person, fleet.MAX_ROWS, 0, "", now).items
    return Overview(
        clusters=clusters,
        nodes=_nodes(tx, person, "offline", now) + _nodes(tx, person, "unknown", now),
        full_storages=fleet.storages(tx, person, fleet.MAX_ROWS, 0, StorageFilter(full=True), now).items,
        failed_tasks=[task for task in tasks if (task["started_at"] or "") >= stamp(now - FAILURES_FOR)],
        agents=active,
        successors=_successors(tx, active, clusters, now),
        hosts=hosts,
        guests=guests,
        rollouts=[row for row in stopped if row.id not in {told.id for told, _ in halts.values()}],
        maintenances=[row for row in maintenances if row.state in STOPPED],
        left_by_maintenance=_left(tx, progress),
        drained_nodes={(scope, node.name) for scope, node in _drained(progress, *STOPPED, *AT_WORK).items()},
        in_maintenance=_drained(progress, *AT_WORK),
        shared=_shared(tx, person),
        schedules=[schedule_view.with_forecast(tx, row, now) if row.state == "active" else row for row in schedules],
        waits=_waits(tx, person),
        history=history,
        states=unseen,
        seen=[state for state in states if state.machine.id in marked],
        failures=others[:MAX_SHOWN],
        failure_count=len(others) + count - len(failed),
        cves=cve_attention.load(tx, person, settings, now),
        findings=finding_service.find(tx, person.teams, now, "open", "muted"),
        installation=installation_problems.find(tx, person.teams, settings, now),
        held=held.find(tx, history.machines, holds, by_id, unpatched),
        halts=halts,
        unpatched=unpatched,
        unread=target_details.unread(tx, person.teams),
        weak_symptoms=target_details.weak_symptoms(tx, person.teams),
        pin_warnings=dangerous_pins_of_teams(tx, person.teams),
        running=running.find(tx, person),
        due_soon=set() if is_halted else _due_soon(tx, person, schedules, now),
    )


def _progress(tx: Tx, person: Person, now: datetime) -> dict[str, maintenance_store.Progress]:
    recent = maintenance_store.recent(tx, person.teams, now - FAILURES_FOR)
    return {order.id: maintenance_store.progress_of(order) for order in recent}


def _left(tx: Tx, progress: dict[str, maintenance_store.Progress]) -> dict[str, list[str]]:
    """Return what each maintenance has left, on the nodes that no later one has done or drained."""
    last: dict[str, tuple[str, MaintenanceNode]] = {}
    for key, found in progress.items():
        last |= {node.agent_id: (key, node) for node in found.nodes if node.drained or node.state == "done"}
    at_rest = (*STOPPED, "aborted")
    return {
        key: guest.left(tx, [node]) for key, node in last.values() if node.drained and progress[key].state in at_rest
    }


def _drained(progress: dict[str, maintenance_store.Progress], *states: str) -> dict[str, MaintenanceNode]:
    chosen = [found for found in progress.values() if found.state in states]
    return {found.scope: node for found in chosen for node in found.nodes if node.drained}


def _shared(tx: Tx, person: Person) -> dict[str, SharedServices]:
    clusters, _ = proxmox_store.cluster_page(tx, person.teams, fleet.MAX_ROWS, 0)
    return {cluster.id: shared_services.of_cluster(tx, cluster) for cluster in clusters}


def _nodes(tx: Tx, person: Person, status: str, now: datetime) -> list[dict[str, Any]]:
    return fleet.nodes(tx, person, fleet.MAX_ROWS, 0, "", "", now, gone=False, status=status).items


def _due_soon(tx: Tx, person: Person, schedules: list[Schedule], now: datetime) -> set[str]:
    """Leave out a schedule that chooses among the packages, or whose last run has not taken place."""
    reliable = {one.id for one in schedules if not (one.last_run and one.last_run.state in NOT_RUN)}
    until = now + timedelta(weeks=1)
    return {
        key
        for team_id in person.teams
        for key, runs in next_run.by_target(tx, team_id, now).items()
        if any(
            run.at <= until and run.schedule_id in reliable and not (run.is_partial or run.awaits_repair)
            for run in runs
        )
    }


def _waits(tx: Tx, person: Person) -> list[tuple[NamedOrder, RepairWait]]:
    found = [pair for team_id in person.teams for pair in waiting_upgrades(tx, team_id)]
    return [(named, wait) for order, wait in found for named in order_history.with_names(tx, [order])]


def _halts(tx: Tx, stopped: list[Rollout], shown: list[State]) -> dict[str, tuple[Rollout, bool]]:
    """Return the rollouts that were halted by one of the machines that are shown."""
    found = {}
    for rollout in stopped:
        places = {target.place for target in rollout_halt.causes(tx, rollout.id)}
        causes = (one.machine.id for one in shown if one.parent_id == rollout.id and one.machine.place in places)
        if cause := next(causes, None):
            schedule_id, order = rollout_store.get(tx, rollout.id).schedule_id, order_store.find(tx, rollout.id)
            schedule = schedule_store.get(tx, schedule_id) if schedule_id else None
            found[cause] = rollout, bool(schedule and order and work.is_replaced(tx, schedule, order))
    return found


def _successors(tx: Tx, agents: Sequence[Agent], clusters: list[dict[str, Any]], now: datetime) -> set[str]:
    unreported = {cluster["id"] for cluster in clusters if cluster["status"] == "unknown"}
    return healthy_ids(tx, [agent for agent in agents if agent.cluster_pk in unreported], now)


def healthy_ids(tx: Tx, agents: Sequence[Agent], now: datetime) -> set[str]:
    """Return the ids of those agents that report and have no problem."""
    problems = agent_problem.find(tx, agents) if agents else {}
    shown = (replace(agent_service.status(agent, now), problems=problems[agent.id]) for agent in agents)
    return {one.agent_id for one in shown if one.condition == "healthy"}
