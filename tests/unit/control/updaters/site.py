"""Guests with one application from community-scripts, and GitHub. The real step is in tests/e2e."""

import asyncio
from dataclasses import replace
from typing import Any

import httpx
import msgspec

from nanny_ops.control.fleet import patch_status
from nanny_ops.control.orders.order_kind import record_of
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.outbound import Network
from nanny_ops.control.updaters.refresh import ReleaseChecks
from nanny_ops.protocol.patch import PatchRecord, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, Protection, ServiceChange, Suspect, Watch
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.updater import COMMUNITY, Updater, UpdaterResult, VersionFile
from nanny_ops.protocol.views.updates import UpkeepRow
from tests.fakes.simulated_fleet import PERSON, Job, SimulatedFleet

UPDATERS = {"mode": "apply", "run_updaters": True, "protect": "prefer-snapshot"}
FAILED = ServiceChange(kind="service", name="notes.service", how="failed", lost=True, text="notes.service has failed")
SCRIPT = """APP="Notes"
function update_script() {
  header_info
  if check_for_gh_release "Notes" "example/notes"; then
    fetch_and_deploy_gh_release "Notes" "example/notes" "tarball"
  fi
  exit
}
"""


class Site:
    """Each guest of ``runs`` has that version of the application notes; its agent follows the plan of its order."""

    def __init__(self, sim: SimulatedFleet, *names: str) -> None:
        self.sim = sim
        self.runs = dict.fromkeys(names, "1.0")
        self.newest = "1.1"
        #: The release that breaks its guest, and why the updater installs nothing.
        self.bad = ""
        self.trouble = ""
        #: Whether that trouble leaves the guest broken.
        self.breaks_off = False
        #: Whether the update to the version in ``runs`` has stopped halfway.
        self.is_unfinished = False
        #: The guests whose updater was started.
        self.started: list[str] = []
        self.settings = Settings(application_checks="on")
        self.requests: list[httpx.Request] = []
        self.status = 0

    def result(self, job: Job) -> ResultMetadata:
        name, record = job.machine.name, self.record(job)
        report, outcome = PatchReport(updaters=None if record.updaters is None else []), "nothing_to_do"
        if record.updaters is not None and name in self.runs:
            if record.run_updaters and job.kind == "apply":
                report, outcome = self._update(job, record)
            files = [VersionFile(name="notes", version=self.runs[name], is_unfinished=self.is_unfinished)]
            listed = [Updater(name="notes", kind=COMMUNITY, version=self.runs[name], version_files=files)]
            report = replace(report, updaters=None if report.rolled_back else listed)
        success = outcome != "rolled_back"
        return ResultMetadata(operation_id=job.order.id, success=success, outcome=outcome, claim="c", report=report)

    def record(self, job: Job) -> PatchRecord:
        return msgspec.convert(record_of(job.order), PatchRecord)

    def check(self) -> None:
        """Check all guests, and then ask GitHub."""
        self.sim.start(policy={"mode": "dry-run"})
        self.sim.run(600)
        self.ask()

    def wait(self, hours: int) -> None:
        self.sim.run(hours * 3600)
        self.sim.run(0)  # the agents report
        self.ask()

    def ask(self) -> None:
        async def resolve(_host: str) -> list[str]:
            return ["127.0.0.2"]

        network = Network(resolve, httpx.MockTransport(self._answer))
        asyncio.run(ReleaseChecks(self.sim.database, self.settings, lambda: self.sim.now, network).tick())

    def patch(self, **fields: Any) -> str:
        key = self.sim.start(**{"policy": UPDATERS} | fields)
        self.sim.run()
        if self.sim.get(key).state == "halted":
            self.sim.act(key, "abort")
        return key

    def upkeep(self) -> dict[str, UpkeepRow]:
        wanted = patch_status.TargetFilter()
        rows, _ = self.sim.database.read_now(lambda tx: patch_status.page(tx, PERSON, wanted, 99, 0, self.sim.now))
        return {row.name: row for row in rows}

    def _answer(self, request: httpx.Request) -> httpx.Response:
        self.requests.append(request)
        if self.status:
            return httpx.Response(self.status)
        if request.url.path.endswith("/ct/notes.sh"):
            return httpx.Response(200, text=SCRIPT)
        if request.url.path == "/example/notes/releases/latest":  # it was renamed
            return httpx.Response(301, headers={"location": "https://github.com/makers/notes/releases/latest"})
        return httpx.Response(302, headers={"location": f"https://github.com/makers/notes/releases/tag/v{self.newest}"})

    def _update(self, job: Job, record: PatchRecord) -> tuple[PatchReport, str]:
        name = job.machine.name
        plan = replace(record.updaters, held=record.exclude, accepted=record.accept_outside_data)
        result = UpdaterResult(name="notes", old_version=self.runs[name], version=self.runs[name])
        if why := plan.why_left("notes", has_snapshot=record.protect != "none"):
            return PatchReport(updater_results=[replace(result, why=why)]), "nothing_to_do"
        self.started.append(name)
        why = self.trouble or ("current" if self.runs[name] == self.newest else "")
        result = replace(result, why=why, has_run=True, version=result.version if why else self.newest)
        result = replace(result, is_repeated=result.obstacle_id() in plan.told)
        snapshot = Protection(kind="snapshot", name=f"nanny-{job.order.id[-8:]}", made_at=stamp(job.start))
        report = PatchReport(updater_results=[result], protection=snapshot)
        if self.breaks_off or (not why and self.newest == self.bad):
            suspects = [Suspect(name="app:notes", version="" if why else self.newest, why="updater")]
            watch = Watch(result="broken", reason="notes.service has failed.", lost=[FAILED])
            return replace(report, rolled_back=True, suspects=suspects, watch=watch), "rolled_back"
        if why:
            return report, "nothing_to_do"
        self.runs[name] = self.newest
        return report, "ok"
