"""A job that the agent of another release has begun passes its seal, and is ended.

Each folder of ``released_jobs`` was written by the supervisor of that commit, for a patch of the host with one probe.
Its journal is cut after the end of the script, as by a power cut before the health check.
"""

import hashlib
import json
import os
import shutil
from dataclasses import asdict
from pathlib import Path

import pytest

from nanny_ops.machine.interface.verbs import DrainJob, JobResult, RebootJob
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.protocol.drain import DrainSpec
from tests.support.released import LAST_RELEASE, RELEASED

pytestmark = pytest.mark.process
RECORDED = Path(__file__).with_name("released_jobs")


def begun_by(version: str, tmp_path: Path) -> Path:
    """Return a copy of the directory of a release's job."""
    (recorded,) = (folder for folder in RECORDED.iterdir() if RELEASED[version].startswith(folder.name))
    directory = shutil.copytree(recorded, tmp_path / "jobs" / "patch-1")
    (directory / "started").touch()
    (directory / "stderr").touch()
    return directory


def end(directory: Path) -> JobResult:
    """Continue a job as after a restart of its node, when only the journal has its seal."""
    Supervisor(directory, {"PATH": os.defpath}, seal="").supervise()
    result = job_store.read_result(directory)
    assert result is not None
    return result


def add_to_plan(directory: Path, **options: object) -> None:
    """Give an order further options and the seal that fits them, as a later release would have written it."""
    file, journal = directory / "order.json", directory / "journal.ndjson"
    old_seal = hashlib.sha256(file.read_bytes()).hexdigest()
    order = json.loads(file.read_bytes())
    order["plan"].update(options)
    file.write_text(json.dumps(order))
    new_seal = hashlib.sha256(file.read_bytes()).hexdigest()
    journal.write_text(journal.read_text().replace(old_seal, new_seal))


@pytest.mark.parametrize("version", RELEASED)
def test_the_job_of_a_released_agent_gets_its_health_check(tmp_path: Path, version: str) -> None:
    result = end(begun_by(version, tmp_path))
    assert result.outcome == "ok", result.reason
    assert [package.name for package in result.packages] == ["a"]
    assert result.report is not None
    assert ("probe", "ok") in [(step.name, step.outcome) for step in result.report.steps]


def test_a_begun_job_whose_order_was_changed_is_not_continued(tmp_path: Path) -> None:
    directory = begun_by(LAST_RELEASE, tmp_path)
    file = directory / "order.json"
    file.write_text(file.read_text().replace('"timeout_seconds": 20', '"timeout_seconds": 21'))
    assert end(directory).outcome == "unknown"


def test_a_job_of_a_later_release_is_continued_if_its_new_option_is_off(tmp_path: Path) -> None:
    directory = begun_by(LAST_RELEASE, tmp_path)
    add_to_plan(directory, of_a_later_release=False)
    assert end(directory).outcome == "ok"


def test_a_job_of_a_later_release_is_not_continued_if_its_new_option_is_on(tmp_path: Path) -> None:
    directory = begun_by(LAST_RELEASE, tmp_path)
    add_to_plan(directory, of_a_later_release=True)
    assert end(directory).outcome == "unknown"


def test_an_order_is_written_with_all_its_fields(tmp_path: Path) -> None:
    spec = DrainSpec(action="check", maintenance_id="m")
    reboot = RebootJob(job_id="r-1", vmid=None, reason="", timeout_seconds=60)
    for job in (DrainJob(job_id="d-1", spec=spec, timeout_seconds=60), reboot):
        job_store.write_order(tmp_path, job)
        assert json.loads((tmp_path / job.job_id / "order.json").read_text()).keys() == {"kind", *asdict(job)}
        assert job_store.read_order(tmp_path / job.job_id) == job
