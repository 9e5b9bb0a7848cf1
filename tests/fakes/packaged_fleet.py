"""A scheduled fleet whose guests have packages, services and snapshots, and whose repository has bad versions."""

from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import partial
from typing import Any, Self

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.downgrades import automatic
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import held_suspects
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patching import result
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import prune
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.installed import InstalledPackage, InstalledReport
from nanny_ops.protocol.logic import remedy
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.order import OrderResult
from nanny_ops.protocol.patch import PackageChange, PatchRequest, ResultMetadata
from nanny_ops.protocol.patch_order import VersionLimit
from nanny_ops.protocol.patch_report import (
    INSTALLATION,
    Intake,
    Interrupted,
    PatchReport,
    ProbeResult,
    Protection,
    RemainingPackage,
    SavedEvidence,
    ServiceChange,
    Suspect,
    System,
    Watch,
)
from nanny_ops.protocol.pins import as_output
from nanny_ops.protocol.prune import PruneResult, Removal
from nanny_ops.protocol.rehearsal import Rehearsal
from nanny_ops.protocol.remedies import Remedies, Remedy
from nanny_ops.protocol.report import WorkReport, as_text
from nanny_ops.protocol.rollback import RollbackRequest
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.simulated_fleet import PERSON, TEAM, Job
from tests.support import careful
from tests.unit.control.schedules.site import DAY, ScheduledFleet, window_request

SERVICE = "app.service"
FAILED = ServiceChange(kind="service", name=SERVICE, how="failed", lost=True, text=f"{SERVICE} has failed")


@dataclass
class Guest:
    """What a guest has; versions are numbers."""

    has: dict[str, int]
    #: Versions that break it, and whether its agent then names the package.
    broken_by: set[tuple[str, int]] = field(default_factory=set)
    names_suspects: bool = True
    #: An innocent package that its agent names instead, whenever a failed patch has it.
    scapegoat: str = ""
    #: If set, a bad version shows only when its service is restarted, which the update of this package does.
    restarted_by: str = ""
    #: The services that each patch was told to restart.
    restarts: list[list[str]] = field(default_factory=list)
    #: Without snapshots it gets a backup, and stays broken.
    has_snapshots: bool = True
    #: Whether the predecessors of its bad versions are saved, so that a downgrade repairs it; those of others are.
    has_saved_packages: bool = False
    #: Further packages that cannot be downgraded.
    irreversible: set[str] = field(default_factory=set)
    #: When a bad version shows: in its ``patch``, after its ``reboot``, or in the ``recheck``.
    fails_at: str = "patch"
    #: Its node's record of the installed and the downgraded updates, and its versions at each snapshot.
    recent: dict[str, RecentUpdate] = field(default_factory=dict)
    restorable: dict[str, RecentUpdate] = field(default_factory=dict)
    snapshots: dict[str, dict[str, int]] = field(default_factory=dict)
    is_healthy: bool = True
    #: What a bad version costs it, and whether its node still has the state from before that patch.
    loses: ServiceChange = FAILED
    has_baseline: bool = True
    #: Agents before 0.6.0 do not.
    reports_abilities: bool = False
    has_dead_repository: bool = False
    #: Versions whose script fails, and whether it is the one after the unpacking; then it is half installed.
    stops_at: dict[tuple[str, int], bool] = field(default_factory=dict)
    half_configured: str = ""
    #: Its snapshots and backups by name, and the versions of each patch that was rolled back.
    kept: set[str] = field(default_factory=set)
    rollbacks: list[dict[str, int]] = field(default_factory=list)
    discards: int | None = None
    #: The update of a package needs that of another one.
    needs: dict[str, str] = field(default_factory=dict)
    #: The data that it takes from outside, and the source package of those packages that share one.
    intake: list[Intake] = field(default_factory=list)
    sources: dict[str, str] = field(default_factory=dict)
    #: Its pin file, and whether its node may add to that.
    pins: list[str] = field(default_factory=list)
    takes_pins: bool = True
    #: The pins that its node remembers, after a rollback has removed them.
    lost_pins: list[str] = field(default_factory=list)
    #: The holds in its pin file, and whether its agent knows those.
    holds: dict[str, bool] = field(default_factory=dict)
    takes_holds: bool = True
    #: The packages that somebody else has pinned in its apt.
    pinned: set[str] = field(default_factory=set)

    @property
    def bad(self) -> list[str]:
        """Return the packages whose installed versions break it."""
        return sorted(name for name, _ in self.broken_by & set(self.has.items()))


class PackagedFleet(ScheduledFleet):
    """Packages whose names begin with ``lib`` get security fixes. Each night is followed by a week."""

    def __init__(self, database: Database, now: datetime, packages: dict[str, list[str]], **tags: str) -> None:
        super().__init__(database, now)
        self.add_cluster("c", ["pve1", "pve2"], {name: tags.get(name, "") for name in packages})
        self.guests = {name: Guest(dict.fromkeys(names, 1)) for name, names in packages.items()}
        self.newest = {name: 1 for names in packages.values() for name in names}

    def schedule(self, **fields: Any) -> None:
        """Add a careful schedule whose first night begins in an hour."""
        self.call(window_service.create, window_request(cron="0 3 * * sat", duration_seconds=4 * 3600))
        self.add(**careful.schedule(fields) | {"select": {}})

    def without_downgrades(self) -> Self:
        """Let no update be reversible, so that the updates of a patch that is rolled back wait for the next run."""
        for guest in self.guests.values():
            guest.irreversible = set(guest.has)
        return self

    def allow_rehearsals(self, *, is_allowed: bool = True) -> None:
        for node in ("pve1", "pve2"):
            agent, policy = HostAgent(node, TEAM, node), PolicyReport(file="policy.toml", rehearsals=is_allowed)
            self.database.write_now(partial(policies.ingest, agent=agent, report=policy, now=self.now))

    def use_outdated_agents(self) -> None:
        for node in ("pve1", "pve2"):
            self.database.write_now(partial(agent_store.change, agent_id=node, version="0.9.0"))

    def publish(self, *names: str, breaks: tuple[str, ...] = ()) -> None:
        for name in names:
            self.newest[name] += 1
            for guest in breaks:
                self.guests[guest].broken_by.add((name, self.newest[name]))

    def check(self) -> None:
        """Check all guests for updates, as the daily scan does."""
        self.start(policy={"mode": "dry-run"}, rings=[{"max_failure_percent": 100}])
        self.run(1800)

    def order(self, name: str, **options: Any) -> None:
        """Patch a guest by a single order."""
        machine = self.machines[name]
        request = PatchRequest(agent_id=machine.node, vmid=machine.vmid, mode="apply", **options)
        self.call(order_service.place, "patch", request, "")
        self.run(600)

    def roll_back(self, name: str) -> None:
        """Order the rollback of a guest to its only snapshot, in which each package has its first version."""
        machine, guest = self.machines[name], self.guests[name]
        (snapshot,) = guest.kept
        request = RollbackRequest(agent_id=machine.node, vmid=machine.vmid, snapshot=snapshot)
        self.call(order_service.place, "rollback", request, "")
        self.run(600)
        guest.has, guest.is_healthy = dict.fromkeys(guest.has, 1), True

    def history(self, name: str) -> failure_history.FailureHistory:
        place = TargetId("c", f"lxc:{self.machines[name].vmid}")
        return self.database.read_now(lambda tx: failure_history.at(tx, place))

    def suspects(self) -> dict[str, held_suspects.HeldSuspect]:
        """Return those in the list of holds, by package."""
        return {
            one.package: one
            for one in self.database.read_now(lambda tx: held_suspects.held_suspects_of_teams(tx, [TEAM]))
        }

    def night(self) -> str:
        """Play a check, a night and the week after it; return the morning report."""
        began = self.now
        self.check()
        self.run(6 * 3600)
        text = self.morning_report()
        self.run(4 * DAY)
        self.database.write_now(lambda tx: prune.sweep(tx, self.now))
        self.run(7 * DAY - (self.now - began).total_seconds())
        return text

    def last_report(self) -> WorkReport:
        key = self.runs()[-1].id
        return self.database.read_now(
            lambda tx: report_service.build(tx, report_subject.get(tx, PERSON, key, self.now), Settings(), self.now)
        )

    def morning_report(self) -> str:
        found = self.last_report()
        return " ".join(f"{found.title} {found.lead} {as_text(found.sections, '')}".split())

    def pending(self) -> dict[str, list[str]]:
        """Return the packages that are not up to date, of the guests that have any."""
        behind = {
            name: [package for package, version in guest.has.items() if version < self.newest[package]]
            for name, guest in self.guests.items()
        }
        return {name: packages for name, packages in behind.items() if packages}

    def finish(self, tx: Tx, job: Job) -> None:
        agent = HostAgent(job.order.agent_id, TEAM, job.order.agent_id)
        if agent.id in self.silent or job.kind == "reboot":
            if job.kind == "reboot" and (guest := self.guests.get(job.machine.name)) and guest.fails_at == "reboot":
                guest.is_healthy = not guest.bad
            super().finish(tx, job)
        elif job.order.kind in ("rollback", "unpin"):
            guest = self.guests[job.machine.name]
            if job.order.kind == "unpin":
                begun = order_store.find(tx, job.order.id) or job.order  # its start may have changed the list
                guest.pins = [pin for pin in sorted({*guest.pins, *guest.lost_pins}) if pin in begun.request["keep"]]
                guest.holds = dict.fromkeys(begun.request["holds"], True) if guest.takes_holds else {}
            elif job.order.parent_id is None:
                guest.pins = sorted(f"{name}={number}" for name, number in guest.has.items() if number > 1)
            elif guest.fails_at != "patch":
                guest.rollbacks.append(dict(guest.has))
                guest.has, guest.is_healthy, guest.recent = (
                    dict(guest.snapshots[job.order.request["snapshot"]]),
                    True,
                    {},
                )
            done = OrderResult(outcome="ok", output=as_output(guest.pins, guest.holds), claim="c")
            order_service.end(tx, agent, job.order.id, done, self.now)
        elif job.kind == "prune":
            names = [item["name"] for item in job.order.request["snapshots"]]
            self.guests[job.machine.name].kept -= {
                item.get("volume") or item["name"] for item in job.order.request["snapshots"]
            }
            removals = [Removal(name=name, outcome="removed") for name in names]
            order_service.end(
                tx, agent, job.order.id, PruneResult(outcome="ok", removals=removals, claim="c"), self.now
            )
        else:
            stored = result.ingest(tx, agent, job.order.id, self._result(job), job.order.id, self.now)
            automatic.after_repair(tx, stored.order, self.now)

    def _result(self, job: Job) -> ResultMetadata:
        guest, spec = self.guests[job.machine.name], job.order.request_as(PatchSpec)
        is_change_back = spec.undo is not None or (spec.downgrade is not None and spec.downgrade.is_search_step)
        return (self._change_back if is_change_back else self._patch)(job, guest, spec)

    def _patch(self, job: Job, guest: Guest, spec: PatchSpec) -> ResultMetadata:
        if (
            spec.verifies
            and guest.fails_at == "recheck"
            and (spec.is_recheck or guest.restorable or not guest.is_healthy)
        ):
            guest.is_healthy = not guest.bad
        due = {name: self.newest[name] for name, version in guest.has.items() if version < self.newest[name]}
        why = {name: _why_left(spec, name, version) for name, version in due.items()}
        why |= dict.fromkeys(guest.pinned, "pinned")
        while kept := [name for name in due if not why[name] and why.get(guest.needs.get(name, ""))]:
            why |= dict.fromkeys(kept, "kept_back")
        new = {name: version for name, version in due.items() if not why[name]}
        stops = [version for version in new.items() if version in guest.stops_at and spec.mode == "apply"]
        new = {
            name: number for name, number in new.items() if (name, number) not in stops or guest.stops_at[name, number]
        }
        changes = [PackageChange(**self._update(guest, name)) for name in new]
        left = [RemainingPackage(**self._update(guest, name), why=why[name]) for name in due if why[name]]
        outcome = "partial" if guest.has_dead_repository else "ok" if new else "nothing_to_do"
        found = PatchReport(system=System(id="debian", version="13"), left=left, reboot_required=False)
        if spec.dry_run_probes:
            found = _checked(guest, spec, found)
        if guest.half_configured in new and spec.mode == "apply":
            guest.half_configured = ""
        found = replace(found, interrupted=_interrupted(guest))
        if guest.half_configured not in ("", *spec.excluded, *due):
            outcome, changes = "quarantined", [] if spec.mode == "apply" else changes
        elif spec.mode == "apply" and new:
            outcome, found = self._install(job, guest, new, outcome, found)
            changes = [one for one in changes if not any(update.has(one.name) for update in found.downgraded)]
        found = _with_abilities(guest, spec, found)
        if stops:
            outcome, found = "script_failed", _stopped(guest, *stops[0], found)
        if spec.rehearse and spec.mode == "apply" and new:
            tried = Rehearsal(result="passed", versions=[f"{name}={new[name]}" for name in new], unproven=["sync"])
            found = replace(found, rehearsal=tried)
            if outcome == "rolled_back":  # the same would have happened to its clone
                guest.rollbacks.pop()
                broken = replace(tried, result="broken", reason=f"{SERVICE} has failed.", lost=[SERVICE])
                outcome, changes, found = "rehearsal_failed", [], PatchReport(rehearsal=broken, suspects=found.suspects)
        found = _with_packages(guest, found)
        success = outcome in {"ok", "nothing_to_do"}
        done = ResultMetadata(operation_id=job.order.id, success=success, outcome=outcome, claim="c")
        return replace(done, package_list=changes, report=_with_pins(guest, spec, new, found))

    def _change_back(self, job: Job, guest: Guest, spec: PatchSpec) -> ResultMetadata:
        """Return the result of a step of a search, or of the task that repairs a guest after an earlier patch."""
        outcome, found = "ok", PatchReport(system=System(id="debian", version="13"), reboot_required=False)
        if (step := spec.downgrade) is not None:
            for source in step.restore:
                guest.recent[source] = guest.restorable.pop(source)
                guest.has |= {one.name: int(one.version) for one in guest.recent[source].packages}
            found = replace(found, downgraded=_downgrade(guest, step.packages))
            guest.is_healthy = not guest.bad
        elif spec.undo is not None and (spec.undo.for_clients or not guest.is_healthy):
            broken = found if spec.undo.for_clients else _broken(guest, guest.has, found)
            found = _repair(guest, spec, spec.undo.patch_id, broken)
            outcome = "ok" if found.downgraded else "unhealthy"
            guest.is_healthy |= bool(found.downgraded)
        else:
            outcome, found = "nothing_to_do", replace(found, end=StepEnd.DONE, watch=Watch(result="healthy"))
        done = ResultMetadata(operation_id=job.order.id, success=outcome != "unhealthy", outcome=outcome, claim="c")
        held = {one.name: int(one.version) for update in guest.restorable.values() for one in update.packages}
        return replace(done, report=_with_pins(guest, spec, held, _with_packages(guest, found)))

    def _update(self, guest: Guest, name: str) -> dict[str, Any]:
        versions = {"old_version": str(guest.has[name]), "version": str(self.newest[name])}
        return {"name": name, **versions, "security": name.startswith("lib")}

    def _install(
        self, job: Job, guest: Guest, new: dict[str, int], outcome: str, found: PatchReport
    ) -> tuple[str, PatchReport]:
        name, bad = f"nanny-{len(self.jobs)}-{job.machine.vmid}", sorted(guest.broken_by & set(new.items()))
        spec, before, recent = job.order.request_as(PatchSpec), dict(guest.has), dict(guest.recent)
        guest.kept.add(name)
        guest.snapshots[name] = before
        guest.restarts.append(spec.restart_also)
        is_restarted = not guest.restarted_by or guest.restarted_by in new or SERVICE in guest.restarts[-1]
        if guest.fails_at != "patch" or not is_restarted:
            bad = []
        kind = "snapshot" if guest.has_snapshots else "backup"
        found = replace(
            found,
            protection=Protection(kind=kind, name=name, ours=True, kept=True, made_at=stamp(job.start)),
            probes=[ProbeResult(name="services", healthy=not bad)],
            intake=guest.intake,
            reboot_required="libc6" in new and not bad,
            watch=None if guest.fails_at == "patch" else Watch(result="healthy"),
        )
        self._record_updates(job, guest, new)
        guest.has |= new
        if not bad:
            return outcome, found
        found = _repair(guest, spec, job.order.id, _broken(guest, new, found))
        if found.downgraded:
            return outcome, found
        if found.remedies.last == Remedy.ROLL_BACK:
            guest.rollbacks.append(new)
            guest.has, guest.recent = dict(before), recent
            watch = Watch(result="broken", reason=f"{SERVICE} has failed.", lost=found.losses())
            found = replace(found, end="", watch=watch, service_changes=[])  # these compare the restored guest
            return "rolled_back", replace(found, rolled_back=True, discarded_seconds=guest.discards)
        guest.is_healthy = False
        return "unhealthy", found

    def _record_updates(self, job: Job, guest: Guest, new: dict[str, int]) -> None:
        for source in {guest.sources.get(name, name) for name in new}:
            names = [name for name in new if guest.sources.get(name, name) == source]
            packages = [ReplacedPackage(**self._update(guest, name), from_distribution=True) for name in names]
            needs = [guest.needs[name] for name in names if guest.needs.get(name) in new]
            origin = {"patch_id": job.order.id, "installed_at": stamp(job.end)}
            guest.recent[source] = RecentUpdate(source=source, packages=packages, needs=needs, **origin)
            guest.restorable.pop(source, None)


def _broken(guest: Guest, new: dict[str, int], found: PatchReport) -> PatchReport:
    bad = [name for name in guest.bad if name in new]
    return replace(
        found,
        watch=Watch(result="broken", reason=f"{guest.loses.text}."),
        service_changes=[guest.loses],
        suspects=_suspects(guest, new, bad[0]) if bad else [],
    )


def _repair(guest: Guest, spec: PatchSpec, patch_id: str, broken: PatchReport) -> PatchReport:
    """Try the remedies as a job does, up to the rollback; downgrades that have not helped are reinstalled."""
    updates = {source: one for source, one in sorted(guest.recent.items()) if one.patch_id == patch_id}
    unsaved = guest.irreversible | (set() if guest.has_saved_packages else set(guest.bad or guest.has))
    possible = [source for source, one in updates.items() if not any(map(one.has, unsaved))]
    is_for_clients = spec.undo is not None and spec.undo.for_clients
    named = spec.undo.suspects if is_for_clients else [one.name for one in broken.suspects]
    suspects = [source for source in possible if any(map(updates[source].has, named))]
    suspects += [source for source in possible if set(updates[source].needs or ()) & {*suspects}]
    facts = remedy.Facts(
        is_allowed=spec.rollback == "auto",
        was_rolled_back=spec.was_rolled_back,
        suspects=len(suspects),
        others=len(possible) - len(suspects),
        has_snapshot=guest.has_snapshots,
    )
    tried: list[Remedy] = []
    sources: list[str] = []
    while (chosen := remedy.choose(facts, tried)).remedy in {Remedy.DOWNGRADE_SUSPECTS, Remedy.DOWNGRADE_OTHERS}:
        tried.append(chosen.remedy)
        sources = list(dict.fromkeys([*suspects, *(possible if chosen.remedy is Remedy.DOWNGRADE_OTHERS else ())]))
        bad = [name for name in guest.bad if any(one.has(name) for one in updates.values())]
        is_gone = all(any(updates[source].has(name) for source in sources) for name in bad)
        facts = replace(facts, works=is_for_clients or (bool(bad) and is_gone))
    reversible = [one.name for source in possible for one in updates[source].packages]
    remedies = Remedies(tried=list(tried), last=chosen.remedy, reason=chosen.reason, reversible=reversible)
    if not facts.works:
        return replace(broken, end=StepEnd.UNHEALTHY, remedies=remedies)
    return _downgraded(replace(broken, remedies=remedies), _downgrade(guest, sources))


def _downgrade(guest: Guest, sources: list[str]) -> list[RecentUpdate]:
    for source in sources:
        guest.restorable[source] = guest.recent.pop(source)
        guest.has |= {one.name: int(one.old_version) for one in guest.restorable[source].packages}
    return [guest.restorable[source] for source in sources]


def _downgraded(broken: PatchReport, updates: list[RecentUpdate]) -> PatchReport:
    packages = [one for update in updates for one in update.packages]
    left = [
        RemainingPackage(name=one.name, old_version=one.old_version, version=one.version, security=one.security)
        for one in packages
    ]
    return replace(
        broken,
        end=StepEnd.DOWNGRADED,
        watch=Watch(result="healthy", lost=broken.losses()),
        probes=[ProbeResult(name="services", healthy=True)],
        service_changes=[],
        suspects=[Suspect(name=one.name, version=one.version, why="downgraded") for one in packages],
        left=[*broken.left, *(replace(one, why="downgraded") for one in left)],
        downgraded=updates,
    )


def _with_packages(guest: Guest, found: PatchReport) -> PatchReport:
    rows = [
        InstalledPackage(name, str(number), "all", guest.sources.get(name, "")).to_row()
        for name, number in guest.has.items()
    ]
    installed = InstalledReport(digest="d", count=len(rows), rows=rows, architecture="amd64")
    if not guest.has_saved_packages:
        return replace(found, installed=installed)
    return replace(found, installed=replace(installed, manager="apt"), recent_updates=list(guest.recent.values()))


def _with_pins(guest: Guest, spec: PatchSpec, new: dict[str, int], found: PatchReport) -> PatchReport:
    """Return the report of a job that has pinned what is held or was tried, unless the guest now has that."""
    if spec.pins_on_node is not None and guest.takes_pins and found.system is not None:
        held = [(name, int(number)) for name, number in (pin.split("=") for pin in spec.pins_on_node)]
        refused = [(one.name, int(one.version)) for one in found.failed_packages()]
        versions = sorted({*held, *refused, *new.items()})
        guest.pins = [f"{name}={number}" for name, number in versions if guest.has.get(name, number) < number]
    return replace(found, pins=guest.pins if guest.pins or guest.holds else None, pinned_holds=guest.holds)


def _with_abilities(guest: Guest, spec: PatchSpec, found: PatchReport) -> PatchReport:
    if not (guest.reports_abilities and (spec.mode == "apply" or spec.verifies)):
        return found
    own = {guest.loses.name: ["ok"]}
    return replace(found, abilities=own if guest.is_healthy else {}, lost_abilities=own if found.losses() else {})


def _checked(guest: Guest, spec: PatchSpec, found: PatchReport) -> PatchReport:
    """Return the report of a health check, which compares a guest with its state before a patch if it is told to."""
    if not spec.verifies:
        return replace(found, probes=[ProbeResult(name=SERVICE, stage="before", healthy=guest.is_healthy)])
    if not guest.has_baseline:
        return replace(found, watch=Watch(result="unknown"), probes=[ProbeResult(name="services")])
    found = replace(found, probes=[ProbeResult(name="services", healthy=guest.is_healthy)])
    if guest.is_healthy:
        return replace(found, watch=Watch(result="healthy"), service_changes=[])
    return replace(found, watch=Watch(result="broken"), service_changes=[guest.loses])


def _suspects(guest: Guest, new: dict[str, int], guilty: str) -> list[Suspect]:
    blamed = guest.scapegoat if guest.scapegoat in new else guilty
    return [Suspect(name=blamed, version=str(new[blamed]), why="unit")] if guest.names_suspects else []


def _interrupted(guest: Guest) -> Interrupted | None:
    return Interrupted(what=f"{guest.half_configured} (half-configured)") if guest.half_configured else None


def _stopped(guest: Guest, name: str, version: int, found: PatchReport) -> PatchReport:
    """Return the report of a patch in which the script of a package has failed."""
    if guest.stops_at[name, version]:
        guest.half_configured = name
    left = RemainingPackage(name=name, old_version=str(version - 1), version=str(version), why="failed")
    return replace(
        found,
        end=StepEnd.INSTALLATION_STOPPED_LATE if guest.half_configured else StepEnd.INSTALLATION_REPAIRED,
        left=[*found.left, left],
        interrupted=_interrupted(guest),
        evidence=[SavedEvidence(subject=name, kind=INSTALLATION, text="no such table", line="no such table")],
        suspects=[Suspect(name=name, version=str(version), why=INSTALLATION)],
    )


def _why_left(spec: PatchSpec, name: str, version: int) -> str:
    """Return why a script leaves an update; the repository offers only the newest version."""
    if name in spec.excluded:
        return "excluded"
    if spec.only and name not in spec.only:
        return "not_selected"
    limit = spec.limit or VersionLimit(untested=["*"], if_untested="install")
    if f"{name}={version}" in limit.versions:
        return ""
    if any(entry.startswith(f"{name}=") for entry in limit.versions):
        return "tested_gone"
    if {name, "*"}.isdisjoint(limit.untested):
        return "newer_than_tested"
    return "" if limit.if_untested == "install" else "untested"
