"""Guests with one Compose project, and a registry. The real ones are in tests/integration/applications."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import httpx
import msgspec

from nanny_ops.control.applications import query as image_query
from nanny_ops.control.applications.refresh import Refresher
from nanny_ops.control.fleet import patch_status
from nanny_ops.control.orders.order_kind import record_of
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.outbound import Network
from nanny_ops.protocol.application import Applications, ImagePlan, ImageUpdate, Project, Service
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.patch import PackageChange, PatchRecord, ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport, Protection, Suspect
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.views.image import ImageRow
from nanny_ops.protocol.views.updates import UpkeepRow
from tests.fakes.simulated_fleet import PERSON, TEAM, Job, SimulatedFleet

APP = "images.test/app:latest"
ONE, TWO, THREE = (f"sha256:{digit * 64}" for digit in "123")
IMAGES = {"mode": "apply", "update_images": True, "protect": "prefer-snapshot"}
INDEX, MANIFEST = (f"application/vnd.oci.image.{kind}.v1+json" for kind in ("index", "manifest"))


def image_id(digest: str) -> str:
    return f"{digest[:-1]}f"


class Site:
    """Each guest of ``runs`` runs that digest of APP; its agent follows the plan of its order."""

    def __init__(self, sim: SimulatedFleet, *names: str) -> None:
        self.sim, self.runs, self.newest, self.bad = sim, dict.fromkeys(names, ONE), TWO, ""
        self.with_packages: set[str] = set()
        self.problem = ""
        #: Whether the recreation itself breaks the guest.
        self.damages = False
        #: Further fields of each project, of its service, and of an update of that.
        self.project: dict[str, Any] = {}
        self.service: dict[str, Any] = {}
        self.update: dict[str, Any] = {}
        self.settings = Settings(image_checks="on", image_registries="http://images.test")
        self.requests: list[httpx.Request] = []
        self.respond: Callable[[httpx.Request], httpx.Response] = self._publicly

    def result(self, job: Job) -> ResultMetadata:
        name, record = job.machine.name, self.record(job)
        report, outcome = PatchReport(applications=Applications()), "nothing_to_do"
        if record.images is not None and name in self.runs:
            plan = replace(record.images, held=record.exclude, accepted=record.accept_outside_data)
            plan = replace(plan, portainer_stacks=record.portainer_stacks)
            if record.update_images and job.kind == "apply":
                report, outcome = self._update(job, plan)
            report = replace(report, applications=None if report.rolled_back else self._applications(name, plan))
        if name in self.with_packages:
            done = ResultMetadata(operation_id=job.order.id, success=True, claim="c", report=report)
            done = replace(done, success=False, outcome=outcome) if report.rolled_back else done
            return replace(done, package_list=[PackageChange(name="tls", version="2")])
        success = outcome != "rolled_back"
        return ResultMetadata(operation_id=job.order.id, success=success, outcome=outcome, claim="c", report=report)

    def record(self, job: Job) -> PatchRecord:
        return msgspec.convert(record_of(job.order), PatchRecord)

    def check(self) -> None:
        """Check all guests, and then ask the registry."""
        self.sim.start(policy={"mode": "dry-run"})
        self.sim.run(600)
        self.ask()

    def wait(self, hours: int) -> None:
        self.sim.run(hours * 3600)
        self.sim.run(0)  # the agents report

    def ask(self) -> None:
        async def resolve(_host: str) -> list[str]:
            return ["127.0.0.2"]

        def answer(request: httpx.Request) -> httpx.Response:
            self.requests.append(request)
            return self.respond(request)

        network = Network(resolve, httpx.MockTransport(answer))
        asyncio.run(Refresher(self.sim.database, self.settings, lambda: self.sim.now, network).tick())

    def patch(self, **fields: Any) -> str:
        key = self.sim.start(**{"policy": IMAGES} | fields)
        self.sim.run()
        return key

    def images(self) -> dict[str, ImageRow]:
        return {
            row.name: row for row in self.sim.database.read_now(lambda tx: image_query.rows(tx, [TEAM], self.sim.now))
        }

    def upkeep(self) -> dict[str, UpkeepRow]:
        wanted = patch_status.TargetFilter()
        rows, _ = self.sim.database.read_now(lambda tx: patch_status.page(tx, PERSON, wanted, 99, 0, self.sim.now))
        return {row.name: row for row in rows}

    def _publicly(self, request: httpx.Request) -> httpx.Response:
        asked = request.url.path.rpartition("/")[2]
        digest = asked if asked.startswith("sha256:") else self.newest
        return httpx.Response(200, headers={"docker-content-digest": digest, "content-type": INDEX})

    def _applications(self, name: str, plan: ImagePlan) -> Applications:
        if self.problem:
            return Applications(problem=self.problem)
        digest, newest = self.runs[name], self.newest if APP in plan.ask else ""
        service = Service(name="web", image=APP, image_id=image_id(digest), digests=[digest], newest=newest)
        return Applications(
            projects=[Project(name="shop", services=[replace(service, **self.service)], **self.project)]
        )

    def _update(self, job: Job, plan: ImagePlan) -> tuple[PatchReport, str]:
        name = job.machine.name
        (project,) = self._applications(name, plan).projects
        why, digest = plan.choose(project, project.services[0])
        digest = digest or ("" if why else self.newest)
        why = why or ("current" if digest == self.runs[name] else "suspect" if plan.is_suspect(APP, [digest]) else "")
        old = image_id(self.runs[name])
        update = ImageUpdate(project="shop", service="web", image=APP, why=why, digest=digest, old_image_id=old)
        update = replace(update, **self.update)
        if why:
            return PatchReport(images=[update]), "nothing_to_do"
        snapshot = Protection(kind="snapshot", name=f"nanny-{job.order.id[-8:]}", made_at=stamp(job.start))
        report = PatchReport(images=[update], protection=snapshot)
        if self.damages:
            return replace(report, images=[replace(update, why="damaged")], rolled_back=True), "rolled_back"
        if digest == self.bad:
            suspects = [Suspect(name=as_package(APP), version=digest, why="unit")]
            return replace(report, rolled_back=True, suspects=suspects), "rolled_back"
        self.runs[name] = digest
        return report, "ok"
