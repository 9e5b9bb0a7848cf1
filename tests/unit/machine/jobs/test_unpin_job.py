"""The removal of pins on a node, and the pins of an ordered rollback; with the real apt-config and dpkg on a folder."""

from dataclasses import replace
from pathlib import Path

import pytest

from nanny_ops.errors import VerbRefused
from nanny_ops.helper.authorizer import check_shape
from nanny_ops.machine.interface.verbs import RollbackJob, UnpinJob
from nanny_ops.machine.jobs.unpin_job import unpin
from nanny_ops.machine.procedure.pins import after_rollback
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.procedure.pins.record import Record
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.remains import read_pins
from nanny_ops.machine.trust import downgrade
from nanny_ops.machine.trust.policy import READING, Policy
from tests.unit.agent.operations.test_restart import ORDER
from tests.unit.agent.test_job_operation import Bench
from tests.unit.machine.procedure.test_pins import Guest

pytestmark = [pytest.mark.safeguard, pytest.mark.process]
JOB = UnpinJob(job_id="u", vmid=100, keep=[], timeout_seconds=60)
ROLLBACK = RollbackJob(job_id="r", vmid=100, snapshot="nanny-1", operation_id="p", timeout_seconds=60)


@pytest.fixture
def guest(tmp_path: Path) -> Guest:
    return Guest(tmp_path)


def test_removal_keeps_only_the_listed_pins_and_adds_none(guest: Guest, tmp_path: Path) -> None:
    guest.order(undone=["app=2", "web=2"])
    result = unpin(tmp_path / "jobs", replace(JOB, keep=["app=3"]), guest)
    assert (result.outcome, result.pins, read_pins([tmp_path], [])) == ("ok", ["app=2"], {"100": "app=2"})
    assert unpin(tmp_path / "jobs", JOB, guest).pins == []
    assert (guest.file.exists(), read_pins([tmp_path], [])) == (False, {})


@pytest.mark.parametrize(("forbids_pins", "pins"), [(False, ["app=2"]), (True, [])])
def test_a_pin_that_a_restore_has_removed_is_written_again(
    guest: Guest, tmp_path: Path, forbids_pins: bool, pins: list[str]
) -> None:
    record = Record(tmp_path / "jobs", 100)
    record.note_seen(["app=2"])
    record.note_seen([])
    assert (
        unpin(tmp_path / "jobs", replace(JOB, keep=["app=2", "web=2"], forbids_pins=forbids_pins), guest).pins == pins
    )


def test_rollback_keeps_the_pins_that_are_newer_than_its_snapshot(guest: Guest, tmp_path: Path) -> None:
    Record(tmp_path / "jobs", 100).note_seen(["app=2", "held*"])
    settled = after_rollback.settle(tmp_path / "jobs", replace(ROLLBACK, forbids_pins=False), lambda: guest, Pace())
    assert settled.pins == ["app=2"]


def test_removal_fails_if_the_file_cannot_be_changed(guest: Guest, tmp_path: Path) -> None:
    guest.file.mkdir(parents=True)
    assert unpin(tmp_path / "jobs", JOB, guest).outcome == "script_failed"


@pytest.mark.parametrize(("downgrades", "pins"), [(True, ["app=2", "web=2", "web-common=2"]), (False, ["app=2"])])
def test_rollback_adds_pins_only_if_the_current_policy_allows_downgrades(
    guest: Guest, tmp_path: Path, downgrades: bool, pins: list[str]
) -> None:
    guest.order(undone=["app=2"])
    Record(tmp_path / "jobs", 100).add_patch("p", Content(add=["app=2", "web=2"]))
    job = downgrade.bounded_pins(replace(ROLLBACK, forbids_pins=downgrades), Policy(downgrades=downgrades))
    settled = after_rollback.settle(tmp_path / "jobs", job, lambda: guest, Pace())
    assert (settled.pins, after_rollback.FORBIDDEN in settled.remark) == (pins, not downgrades)


def test_rollback_does_not_blame_the_current_policy_for_an_earlier_one(guest: Guest, tmp_path: Path) -> None:
    Record(tmp_path / "jobs", 100).add_patch("p", Content(keep=["app=2"]))
    settled = after_rollback.settle(tmp_path / "jobs", replace(ROLLBACK, forbids_pins=False), lambda: guest, Pace())
    assert settled.pins == []
    assert settled.remark.startswith("The node's policy forbade new pins at the time of the patch")


@pytest.mark.parametrize(
    ("policy", "is_allowed"),
    [
        (Policy(downgrades=False), True),
        (Policy(operations=frozenset({"unpin"})), True),
        (Policy(operations=frozenset({"reboot"})), False),
        (Policy(read_only=frozenset({"201"})), False),
        (READING, False),
    ],
)
def test_agent_removes_pins_only_where_the_policy_allows_a_patch(
    tmp_path: Path, policy: Policy, is_allowed: bool
) -> None:
    bench = Bench(tmp_path, policy)
    outcome = bench.run(ORDER | {"kind": "unpin", "spec": {"keep": ["app=2"]}})["outcome"]
    expected = ("ok", [["app=2"]]) if is_allowed else ("refused", [])
    assert (outcome, [job.keep for job in bench.machine.started]) == expected


@pytest.mark.parametrize("spec", [{}, {"keep": "app=2"}, {"keep": ["app=*"]}, {"keep": [], "holds": ["a b"]}])
def test_agent_refuses_a_malformed_list_of_pins(tmp_path: Path, spec: dict[str, object]) -> None:
    assert Bench(tmp_path, Policy()).run(ORDER | {"kind": "unpin", "spec": spec})["outcome"] == "refused"


def test_helper_refuses_a_pattern_among_the_pins() -> None:
    with pytest.raises(VerbRefused, match="pins to keep"):
        check_shape(replace(JOB, keep=["*=1"]))


@pytest.mark.parametrize(
    ("vmid", "downgrades", "holds"), [(100, True, {"w*": True}), (100, False, {}), (None, True, {})]
)
def test_a_hold_is_pinned_only_where_the_policy_allows_downgrades(
    guest: Guest, tmp_path: Path, vmid: int | None, downgrades: bool, holds: dict[str, bool]
) -> None:
    job = downgrade.bounded_pins(replace(JOB, vmid=vmid, holds=["w*"]), Policy(downgrades=downgrades))
    assert (unpin(tmp_path / "jobs", job, guest).pinned_holds, guest.file.exists()) == (holds, bool(holds))


def test_helper_refuses_a_hold_that_is_no_pattern() -> None:
    with pytest.raises(VerbRefused, match="holds to pin"):
        check_shape(replace(JOB, holds=["app\nPin: release *"]))
