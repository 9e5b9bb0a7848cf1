"""A fleet whose patches can leave a guest in each condition. The agents' results are synthetic."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any, Self

from fastapi.testclient import TestClient

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.failures.failure_history import MAX_FAILURES
from nanny_ops.control.orders import order_service
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.patch import PatchRequest, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, SavedEvidence, Watch
from nanny_ops.protocol.regression import CRASHED, Regression, RegressionCheck, SuspectedUpdate
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.packaged_fleet import SERVICE, Guest, PackagedFleet
from tests.fakes.simulated_fleet import Job

LOG_LINE = "no such table: orders"


class TroubledFleet(PackagedFleet):
    """Each guest has the packages ``NAME-app`` and ``libssl``."""

    def __init__(self, database: Database, now: datetime, *names: str) -> None:
        super().__init__(database, now, {name: [f"{name}-app", "libssl"] for name in names})
        self.next_state = "works"
        #: What the regression checks of each guest find; None if they fail.
        self.found: dict[str, RegressionCheck | None] = {}

    @classmethod
    def behind(cls, client: TestClient, now: datetime, *names: str) -> Self:
        """Return one that replaces the guests and the clock of a control plane."""
        control = client.app.state.control
        control.database.write_now(lambda tx: tx.connection.execute(guests.delete()))  # their ids are needed
        made = cls(control.database, now, *names)
        control.clock = lambda: made.now
        return made

    def leave(self, name: str, state: str) -> None:
        """Let bad versions leave a guest in a condition: it ``works`` after a rollback, and else keeps its snapshot."""
        if state == "regressed":
            self.publish(f"{name}-app")
            self.order(name)
            self.finds(name, self.symptom(name, f"{name}-app"))
            self.order(name, ["dry-run"])
            return
        self.next_state, self.guests[name].discards = state, 90
        for _ in range(MAX_FAILURES + 1 if state == "given_up" else 1):
            self.publish(f"{name}-app", breaks=() if state == "unknown" else (name,))
            self.order(name)
        self.next_state = "works"

    def symptom(self, name: str, *packages: str, **fields: Any) -> Regression:
        """Return a job that crashes since the last patch of a guest. A single package is the cause, as its own."""
        patch = [job.order.id for job in self.jobs if (job.kind, job.machine.name) == ("apply", name)][-1]
        has = self.guests[name].has
        found = Regression(
            key="job export.service",
            signal="job",
            subject="export.service",
            service="export.service",
            patch_id=patch,
            since=stamp(self.now),
            text="The job export.service fails.",
            before="It had succeeded 7 times.",
            quote=LOG_LINE,
            how_ended=CRASHED,
            suspects=[
                SuspectedUpdate(name=one, source=one, version=str(has[one]), why="unit", patch_id=patch)
                for one in packages
            ],
        )
        return replace(found, **fields)

    def finds(self, name: str, *symptoms: Regression) -> None:
        self.found[name] = RegressionCheck(patch_ids=["patch"], regressions=list(symptoms))

    def _result(self, job: Job) -> ResultMetadata:
        asked = job.order.request_as(PatchSpec).regression_check
        if asked is None:
            return super()._result(job)
        done = ResultMetadata(operation_id=job.order.id, success=True, outcome="nothing_to_do", claim="c")
        done = replace(done, report=PatchReport()) if asked.alone else super()._result(job)
        found = self.found.get(job.machine.name, RegressionCheck(patch_ids=[asked.patch_id]))
        if found is None:
            return replace(done, success=False, outcome="timed_out", reason="The guest did not answer.")
        return replace(done, report=replace(done.report, regression_check=found))

    def order(self, name: str, modes: Sequence[str] = ("dry-run", "apply")) -> None:
        """Check a guest and patch it, within minutes, since the token of a test's client lasts an hour."""
        machine = self.machines[name]
        for mode in modes:
            self.call(
                order_service.place, "patch", PatchRequest(agent_id=machine.node, vmid=machine.vmid, mode=mode), ""
            )
            self.run(machine.seconds + 15)

    def _install(
        self, job: Job, guest: Guest, new: dict[str, int], outcome: str, found: PatchReport
    ) -> tuple[str, PatchReport]:
        guest.has_snapshots = self.next_state != "needs_repair"  # so it is not rolled back
        outcome, found = super()._install(job, guest, new, outcome, found)
        found = replace(found, protection=replace(found.protection, kind="snapshot"))
        if self.next_state == "unknown":
            watch = Watch(result="unknown", reason="The guest did not answer.")
            return outcome, replace(found, watch=watch, probes=[])
        if found.suspects:
            found = replace(found, evidence=[SavedEvidence(subject=SERVICE, kind="log", text=LOG_LINE, line=LOG_LINE)])
        return outcome, replace(found, watch=found.watch or Watch(result="healthy"))
