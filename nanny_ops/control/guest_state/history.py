"""The attempts of the last twelve weeks. Only the irregular ones are read for the whole fleet."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from datetime import date, datetime, time, timedelta
from itertools import product

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import undone_patch_ids
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guest_state import attempt, store
from nanny_ops.control.guest_state.attempt import Attempt, Machines, Mark
from nanny_ops.control.guest_state.store import Machine, Rollout
from nanny_ops.control.reports import results, wording
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.verdict import PASSED

WEEKS = 12
#: The states of a run that has placed no order.
NOT_RUN = {"missed": Mark.MISSED, "blocked": Mark.MISSED, "failed": Mark.MISSED, "skipped": Mark.SKIPPED}


class History:
    """That of some teams, from ``first_day`` to ``today``."""

    def __init__(
        self, tx: Tx, teams: Collection[str], machines: Sequence[Machine], settings: Settings, now: datetime
    ) -> None:
        """Read it; ``machines`` are all guests and hosts of the teams."""
        self.teams, self.machines, self._now = teams, Machines(machines), now
        self._schedules = {one.id: one for team_id in teams for one in schedule_store.filter_by(tx, team_id=team_id)}
        self._zones = {team_id: wording.zone_of(tx, team_id) for team_id in teams}
        self._zones |= {key: wording.zone_of(tx, one.team_id, one.window_id) for key, one in self._schedules.items()}
        zones = list(self._zones.values()) or [None]
        self.today = max(now.astimezone(zone).date() for zone in zones)
        self.first_day = self.today - timedelta(days=7 * WEEKS - 1)
        self.since = max(datetime.combine(self.first_day, time(), zone).astimezone() for zone in zones)
        #: The days for which orders are kept, if that shortens the history.
        self.kept_days = settings.operation_retention_days if settings.operation_retention_days < 7 * WEEKS else 0
        if self.kept_days:
            self.since = max(self.since, now - timedelta(days=self.kept_days))
        self._rollouts = {one.id: one for one in store.rollouts_since(tx, teams, self.since)}
        self.runs = [run for run in store.runs_since(tx, teams, self.since) if self._installs(run)]
        self._runs_of = defaultdict[str, list[Run]](list)
        for run in self.runs:
            if run.state not in NOT_RUN:
                self._runs_of[run.order_id].append(run)
        self._irregular = store.irregular(tx, self._rollouts, warnings=False)
        #: The attempts of rollouts that have no order.
        self.omitted = [*self._not_reached(), *self._not_planned()]
        decisive = {key for target in self._irregular if (key := target.orders.get("patch"))}
        self._undone = undone_patch_ids(tx, teams)
        decisive.update(*self._undone.values())
        patches = store.last_and_failed_patches(tx, teams, self.since, decisive)
        failed = self._attempts([patch for patch in patches if patch.level not in PASSED or patch.id in decisive])
        #: Without the runs that have not taken place, which tell no machine from another.
        self.troubles = [one for one in (*failed, *self.omitted) if one.mark.is_trouble]
        #: The last patch of each machine that has had one, as it has ended; an admin may have undone it since.
        self.last = attempt.last(tx, self.machines, patches)

    def of(self, tx: Tx, some: Sequence[Machine]) -> list[Attempt]:
        """Return all attempts on a few machines."""
        ids = {machine.id for machine in some}
        patched = self._attempts(store.patches_of(tx, some, self.since))
        return [one for one in (*patched, *self.omitted, *self._not_run(tx, some)) if one.machine.id in ids]

    def run_of(self, one: Attempt) -> Run | None:
        """Return the run of an attempt; an order that an agent held has no parent, and is found by its time."""
        if not one.parent_id:
            runs = [run for run in self.runs if run.team_id == one.machine.team_id and one.at < run.end_at]
        else:
            runs = self._runs_of.get(one.parent_id) or [run for run in self.runs if run.id == one.parent_id]
        return next((run for run in reversed(runs) if run.start_at <= one.at), None)

    def night_of(self, one: Attempt) -> date:
        """Return the day on which the run of an attempt began, in the time zone of its schedule."""
        run, zone = self.run_of(one), self._zones[one.machine.team_id]
        if run is None:
            return one.at.astimezone(zone).date()
        return run.start_at.astimezone(self._zones.get(run.schedule_id, zone)).date()

    def is_rollout(self, key: str) -> bool:
        """Return whether an id is that of a rollout."""
        return key in self._rollouts

    def _installs(self, run: Run) -> bool:
        schedule = self._schedules.get(run.schedule_id)
        return run.order_id in self._rollouts or (schedule is not None and schedule.definition.policy.mode == "apply")

    def _attempts(self, patches: Sequence[store.Patch]) -> list[Attempt]:
        found = attempt.of_patches(self.machines, patches, self._rollouts, self._irregular)
        return [attempt.in_hindsight(one, self._undone) for one in found]

    def _not_reached(self) -> Iterator[Attempt]:
        """Yield the targets of rollouts that have got no patch."""
        for target in self._irregular:
            if target.orders.get("patch") not in {None, target.orders.get("check")}:
                continue
            rollout, mark = self._rollouts[target.rollout_id], attempt.of_target(target)
            marks = {run.start_at: _in_run(mark, rollout, run) for run in self._runs_of.get(rollout.id, ())}
            if not marks and mark.is_trouble:
                marks = {rollout.created_at: mark}
            for at, shown in marks.items():
                if machine := self.machines.at(TargetId(target.scope, target.target), max(at, rollout.created_at)):
                    yield Attempt(machine, at, shown, parent_id=rollout.id, planned_name=target.name)

    def _not_planned(self) -> Iterator[Attempt]:
        """Yield the machines that the plan of a run has left out; a plan keeps only their targets and names."""
        if not any(rollout.skipped for rollout in self._rollouts.values()):
            return
        named = defaultdict[tuple[str, str, str], list[Machine]](list)
        for one in self.machines.by_id.values():
            named[one.team_id, one.target if one.vmid else "host", one.name].append(one)
        for rollout in self._rollouts.values():
            for run in self._runs_of.get(rollout.id, [])[:1]:
                for item in rollout.skipped:
                    alike = named.get((rollout.team_id, item["target"], item["name"]), [])
                    mark = Mark.SKIPPED if results.is_intended(item) else Mark.MISSED
                    for one in alike:
                        if one.known_since <= run.end_at and (len(alike) == 1 or one.node == item["node"]):
                            yield Attempt(one, run.start_at, mark, parent_id=rollout.id)

    def _not_run(self, tx: Tx, some: Sequence[Machine]) -> Iterator[Attempt]:
        """Yield the attempts of runs that had no plan, by a plan of that time; the run is the parent."""
        for schedule in self._schedules.values():
            runs = [run for run in self.runs if run.schedule_id == schedule.id]
            plans = [self._rollouts[run.order_id] for run in runs if run.order_id in self._rollouts]
            wanted: dict[str, dict[str, bool]] = {}
            for run, machine in product((run for run in runs if run.state in NOT_RUN), some):
                if machine.known_since > run.start_at:
                    continue
                key = _nearest_plan(plans, schedule, run, machine)
                if key not in wanted:
                    wanted[key] = self._wanted_by(tx, key, some) if key else self._wanted_today(tx, schedule, some)
                if machine.id in wanted[key]:
                    mark = NOT_RUN[run.state] if wanted[key][machine.id] else Mark.SKIPPED
                    yield Attempt(machine, run.start_at, mark, parent_id=run.id)

    def _wanted_by(self, tx: Tx, rollout_id: str, some: Sequence[Machine]) -> dict[str, bool]:
        """Return whether a rollout was to patch them, by the ids of the machines that its plan has selected."""
        left_out = {one.machine.id: one.mark != Mark.SKIPPED for one in self.omitted if one.parent_id == rollout_id}
        states = store.target_states(tx, rollout_id, some)
        return left_out | {one.id: True for one in some if states.get(one.place, "skipped") != "skipped"}

    def _wanted_today(self, tx: Tx, schedule: Schedule, some: Sequence[Machine]) -> dict[str, bool]:
        """Return the same for a run that would begin now."""
        places = {one.place for one in schedule_forecast.targets(tx, schedule.team_id, schedule.definition)}
        chosen = [one for one in some if one.place in places]
        idle = {*left_alone.excluded(tx, self.teams, self._now), *left_alone.of_guests(tx, [one.id for one in chosen])}
        if not schedule.definition.policy.start_stopped:
            idle.update(one.id for one in chosen if one.is_stopped)
        return {one.id: one.id not in idle for one in chosen}


def _nearest_plan(plans: Sequence[Rollout], schedule: Schedule, run: Run, machine: Machine) -> str:
    """Return the id of the last rollout before a run, or else of the next; empty without any.

    An earlier one tells nothing if the machine is newer, or if the schedule was changed in between.
    """
    since = machine.known_since
    if schedule.updated_at <= run.start_at:
        since = max(since, schedule.updated_at)
    earlier = [one.id for one in plans if since <= one.created_at <= run.start_at]
    return earlier[-1] if earlier else next((one.id for one in plans if one.created_at > run.start_at), "")


def _in_run(mark: Mark, rollout: Rollout, run: Run) -> Mark:
    """Return the mark of a target that a run has not got to; it waits on purpose only during a bake time."""
    is_stopped = rollout.state in {"halted", "aborted", "expired"}
    if mark == Mark.RUNNING and not (run.is_open or is_stopped):
        return Mark.SKIPPED if rollout.bake_until else Mark.MISSED
    return Mark.MISSED if is_stopped and not mark.is_trouble else mark
