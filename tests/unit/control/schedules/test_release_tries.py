"""A bad release of an application or an image keeps no other update from its guest, and the other way round."""

from dataclasses import replace
from datetime import datetime

import msgspec
import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.order_kind import record_of
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.protocol.application import Applications, ImageUpdate, Project, Service
from nanny_ops.protocol.patch import PatchRecord, ResultMetadata
from nanny_ops.protocol.patch_report import Suspect
from nanny_ops.protocol.updater import COMMUNITY, Updater, UpdaterResult
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import Job

PACKAGES = ["libssl", "vim"]
NOTES, WIKI = APPLICATIONS = ["app:notes", "app:wiki"]
CACHE, WEB = IMAGES = ["image:images.test/cache:latest", "image:images.test/web:latest"]


def bare(name: str) -> str:
    return name.partition(":")[2]


def digest(version: int) -> str:
    return f"sha256:{version:064}"


class ReleaseFleet(PackagedFleet):
    """One guest, whose releases are chosen by the plans of its order, with the methods that a node calls."""

    has_versions = True

    def _result(self, job: Job) -> ResultMetadata:
        record, spec = msgspec.convert(record_of(job.order), PatchRecord), job.order.request_as(PatchSpec)
        has = self.guests["shop"].has
        old = dict(has)
        why = {name: self._why_left(record, name) for name in has if name not in PACKAGES}
        spec = replace(spec, exclude=[*spec.exclude, *filter(why.get, why)])
        found = super()._result(replace(job, order=job.order.with_request(spec)))
        report = replace(found.report, installed=None, left=[one for one in found.report.left if one.name in PACKAGES])
        applications, images = ([name for name in names if name in has] for names in (APPLICATIONS, IMAGES))
        if job.kind == "apply":
            results = [self._updater_result(name, old[name], why[name]) for name in applications]
            updates = [self._image_update(name, old[name], why[name]) for name in images]
            report = replace(report, updater_results=results, images=updates)
        if report.rolled_back:
            ran = [name for name in applications if not why[name] and (old[name] == 1 or not self.has_versions)]
            named = [one for one in report.suspects if one.name not in applications]
            report = replace(report, suspects=[*named, *(Suspect(name=name, why="updater") for name in ran)])
        else:
            listed = [Updater(name=bare(one), kind=COMMUNITY, version=self._told(has[one])) for one in applications]
            projects = [self._project(name) for name in images]
            report = replace(report, updaters=listed, applications=Applications(projects=projects))
        return replace(found, report=report, package_list=[one for one in found.package_list if one.name in PACKAGES])

    def _why_left(self, record: PatchRecord, name: str) -> str:
        if record.mode != "apply" or not (record.run_updaters if name in APPLICATIONS else record.update_images):
            return "not_reached"
        if name in APPLICATIONS:
            return replace(record.updaters, held=record.exclude).why_left(bare(name), has_snapshot=True)
        plan, project = replace(record.images, held=record.exclude), self._project(name)
        why, _ = plan.choose(project, project.services[0])
        return why or ("suspect" if plan.is_suspect(bare(name), [digest(self.newest[name])]) else "")

    def _told(self, version: int) -> str:
        return f"{version}.0" if self.has_versions else ""

    def _updater_result(self, name: str, old: int, why: str) -> UpdaterResult:
        result = UpdaterResult(name=bare(name), why=why, old_version=self._told(old), version=self._told(old))
        if why:
            return result
        if not self.has_versions:
            return replace(result, has_run=True, why="unproven")
        new = self.newest[name]
        return replace(result, has_run=True, version=self._told(new), why="current" if new == old else "")

    def _image_update(self, name: str, old: int, why: str) -> ImageUpdate:
        new, project = self.newest[name], self._project(name).name
        why = why or ("current" if new == old else "")
        return ImageUpdate(project=project, service="main", image=bare(name), why=why, digest=digest(new))

    def _project(self, name: str) -> Project:
        runs, newest = digest(self.guests["shop"].has[name]), digest(self.newest[name])
        service = Service(name="main", image=bare(name), image_id=runs, digests=[runs], newest=newest)
        return Project(name=f"stack{IMAGES.index(name)}", services=[service])


@pytest.mark.parametrize(
    ("releases", "guilty", "has_versions", "is_named", "held"),
    [
        ([NOTES], NOTES, True, True, [NOTES]),
        ([NOTES], NOTES, False, True, [NOTES]),
        (APPLICATIONS, NOTES, True, True, APPLICATIONS),
        (IMAGES, WEB, True, True, [WEB]),
        (IMAGES, CACHE, True, False, IMAGES),
        ([NOTES, WEB], "vim", True, True, ["vim"]),
    ],
    ids=str,
)
def test_the_packages_follow_a_rollback_at_once_and_the_unsuspected_releases_in_the_next_run(
    database: Database,
    now: datetime,
    releases: list[str],
    guilty: str,
    has_versions: bool,
    is_named: bool,
    held: list[str],
) -> None:
    fleet = ReleaseFleet(database, now, {"shop": [*PACKAGES, *releases]})
    guest = fleet.guests["shop"]
    fleet.has_versions, guest.names_suspects, guest.broken_by = has_versions, is_named, {(guilty, 2)}
    fleet.publish(*guest.has)
    fleet.schedule(policy={"run_updaters": True, "update_images": True})
    report = fleet.night()
    assert set(fleet.pending()["shop"]) == {guilty, *releases}
    assert "Status: healthy" in report
    assert bare(guilty) in report.partition("Cause: ")[2].partition(" Held: ")[0]
    report = fleet.night()
    assert (fleet.pending(), len(guest.rollbacks)) == ({"shop": held}, 1)
    assert all(bare(name) in report for name in held)
