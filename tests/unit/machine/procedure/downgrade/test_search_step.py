"""A step of a search downgrades and restores updates as the node's record allows, and reports the exact state."""

import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.downgrade import installed, reporting
from nanny_ops.machine.procedure.downgrade.migration import data_files
from nanny_ops.machine.procedure.downgrade.migration.data_files import DataFile, Folder, Listing
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.trust import downgrade as trust
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from tests.unit.machine.procedure.downgrade.apt_guest import FAILED, REFUSED, AptGuest, output
from tests.unit.machine.procedure.stage import ended

pytestmark = pytest.mark.safeguard
DAY = 86_400


@pytest.fixture
def patched(guest: AptGuest) -> AptGuest:
    """A patch has updated app and tls-lib from 1 to 2, and removed tls-old."""
    guest.versions.update({"tls-lib": "1", "tls-old": "1"})
    guest.patch("2")
    return guest


def step(guest: AptGuest, packages: str = "", restore: str = "", **more: Any) -> RunResult:
    fields = {"packages": packages.split(), "restore": restore.split(), "is_search_step": True, "search_id": "s1"}
    return guest.downgrade(**fields | more)


def state(guest: AptGuest) -> tuple[list[str], list[str]]:
    """Return the installed updates, and those of the last step that are downgraded."""
    parts = (guest.report.recent_updates, guest.report.downgraded)
    installed, downgraded = (sorted(one.source for one in part) for part in parts)
    return installed, downgraded


def snapshots(guest: AptGuest) -> int:
    return len(guest.play.context().records.of(guest.play.context().job.vmid))


def test_an_update_can_be_downgraded_and_restored_repeatedly_and_keeps_its_patch(patched: AptGuest) -> None:
    original, versions = patched.report.recent_updates, dict(patched.versions)
    for _ in range(2):
        assert step(patched, "app").outcome == "ok"
        assert state(patched) == (["tls"], ["app"])
        assert step(patched, "tls", "app").reason.startswith("Downgraded to tls 1. Installed again: app.")
        assert (patched.versions, state(patched)) == ({"app": "2", "tls-lib": "1", "tls-old": "1"}, (["app"], ["tls"]))
        assert step(patched, restore="tls").outcome == "ok"
        assert (patched.versions, patched.report.recent_updates, patched.report.downgraded) == (versions, original, [])


def test_a_restored_package_is_listed_as_an_upgrade(patched: AptGuest) -> None:
    step(patched, "app")
    step(patched, "tls", "app")
    changes = [PackageChange(name=name, version="x", action="upgrade") for name in ("app", "tls-lib")]
    assert [one.action for one in reporting.packages(patched.workflow().context, changes)] == ["upgrade", "downgrade"]
    assert "--downgrade-step=tls-lib,tls-old" in patched.options[-1]


def test_an_earlier_update_is_hidden_only_while_the_later_update_is_downgraded(guest: AptGuest) -> None:
    guest.patch("2")
    guest.patch("3")
    step(guest, "app")
    assert state(guest) == ([], ["app"])
    assert (guest.downgrade().outcome, step(guest, "app", patch_ids=["op-1"]).outcome) == ("refused", "refused")
    assert (step(guest, "app").outcome, guest.version) == ("ok", "2")
    step(guest, restore="app")
    guest.versions["app"] = "2"  # the second patch is rolled back
    assert (guest.downgrade().outcome, guest.version) == ("ok", "1")


def test_an_update_that_the_node_did_not_downgrade_is_not_restored(patched: AptGuest) -> None:
    step(patched, "app")
    step(patched, restore="app")
    patched.versions["app"] = "1"
    assert (step(patched, restore="app").outcome, patched.version) == ("refused", "1")


@pytest.mark.parametrize(
    "order", [{"restore": "vim"}, {"packages": "app", "restore": "app"}, {"restore": "app", "is_search_step": False}]
)
def test_an_invalid_step_is_refused_before_the_script(patched: AptGuest, order: dict[str, Any]) -> None:
    step(patched, "app")
    assert (step(patched, **order).outcome, len(patched.options)) == ("refused", 2)


def test_a_script_without_the_option_for_steps_is_refused(patched: AptGuest) -> None:
    patched.job["script"] = patched.job["script"].replace(trust.STEP_MARK, b"\n")
    assert (step(patched, "app").outcome, patched.version) == ("refused", "2")


def test_an_update_is_restored_after_its_14_days_but_not_downgraded_again(patched: AptGuest) -> None:
    step(patched, "app")
    patched.play.time.now += 15 * DAY
    assert (step(patched, restore="app").outcome, patched.version) == ("ok", "2")
    assert step(patched, "app").outcome == "refused"


@pytest.mark.parametrize("result", [REFUSED, FAILED])
def test_a_failed_step_reports_the_versions_that_dpkg_has(patched: AptGuest, result: RunResult) -> None:
    step(patched, "app")
    patched.results[3] = result
    assert step(patched, "tls", "app").outcome != "ok"
    assert state(patched) == (["tls"], ["app"])


def test_a_step_whose_output_was_lost_is_restored_with_the_checksums_in_the_guest(patched: AptGuest) -> None:
    patched.results[2] = RunResult(Outcome.TIMED_OUT, "Killed.", ended(137, b""))
    step(patched, "app")
    assert state(patched) == (["app", "tls"], [])
    patched.results[3] = patched.results[2]
    patched.on_script = lambda: patched.versions.update(app="1")
    step(patched, "app")
    assert state(patched) == (["tls"], ["app"])
    patched.answers["checksums"] = f"./app_2/app_2.deb.sha256:{'a' * 64}\n"
    patched.results[4] = FAILED
    step(patched, restore="app")
    assert f"--downgrade=app=1=2={'a' * 64}" in patched.options[-1]


@pytest.mark.parametrize(("kind", "is_read"), [("missing", True), ("file", True), ("unreadable", False)])
def test_the_read_of_the_checksums_fails_only_if_a_file_is_unreadable(tmp_path: Path, kind: str, is_read: bool) -> None:
    path = tmp_path / "app_2/app_2.deb.sha256"
    path.parent.mkdir()
    if kind == "file":
        path.write_text("a" * 64)
    elif kind == "unreadable":
        path.mkdir()
    argv = ["sh", "-c", installed._CHECKSUMS, "checksums", str(tmp_path), "app_2"]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    found = installed._CHECKSUM_ROW.findall(done.stdout)
    assert (done.returncode == 0, found) == (is_read, [("app_2", "a" * 64)] * (kind == "file"))


def test_a_step_changes_nothing_if_the_checksums_in_the_guest_cannot_be_read(patched: AptGuest) -> None:
    patched.results[2] = RunResult(Outcome.TIMED_OUT, "Killed.", ended(137, b""))
    patched.on_script = lambda: patched.versions.update(app="1")
    step(patched, "app")
    answer = patched.play.target.one
    patched.play.target.one = lambda argv: ended(2) if "checksums" in argv else answer(argv)
    result = step(patched, "tls", "app")
    assert (result.outcome, len(patched.options)) == ("agent_error", 2)
    assert "The checksums of the saved packages" in result.reason


def test_a_step_after_which_dpkg_cannot_be_read_reports_no_state(patched: AptGuest) -> None:
    patched.on_script = lambda: setattr(patched, "dpkg_answer", ended(2))
    step(patched, "app")
    assert patched.report.recent_updates is None


def test_a_service_that_does_not_start_is_listed_and_fails_no_step(patched: AptGuest) -> None:
    notes = [{"kind": "service", "name": "app.service", "why": "failed"}]
    notes.append({"kind": "ended", "how": "partial", "by": "restarts"})
    changes = [{"name": "app", "old_version": "2", "version": "1"}]
    patched.results[2] = RunResult(Outcome.PARTIAL, "Partial.", ended(4, output(notes, changes)))
    result = step(patched, "app", protect="require-snapshot")
    assert (result.outcome, "Not restarted: app.service" in result.reason) == ("ok", True)
    assert (patched.report.watch, patched.report.service_changes, patched.report.rolled_back) == (None, None, None)


def test_one_snapshot_protects_all_steps_of_a_search_for_a_day(guest: AptGuest) -> None:
    guest.origin = "vendor"
    guest.patch("2")
    names = []
    for search_id, seconds in (("s1", 0), ("s1", 60), ("s2", 60), ("s2", DAY + 60)):
        guest.play.time.now += seconds
        assert step(guest, "app", protect="require-snapshot", allow_vendor=True, search_id=search_id).outcome == "ok"
        names.append(guest.report.protection.name)
        assert step(guest, restore="app").outcome == "ok"
    assert [names.index(name) for name in names] == [0, 0, 2, 3]
    assert snapshots(guest) == 3


@pytest.mark.parametrize(("packages", "is_refused"), [([], False), (["tls"], True)])
def test_a_policy_without_downgrades_allows_only_restoring(
    guest: AptGuest, packages: list[str], is_refused: bool
) -> None:
    plan = Plan(downgrade=Downgrade(packages=packages, restore=["app"], is_search_step=True))
    job = replace(guest.workflow().context.job, plan=plan)
    assert bool(trust.refusal(Policy(downgrades=False), job)) == is_refused
    assert trust.refusal(Policy(), replace(job, argv=["--downgrade-step="]))


@pytest.mark.parametrize("misses_a_list", [False, True])
@pytest.mark.parametrize(("schema", "version"), [("1", "1"), ("2", "2")])
def test_an_update_that_has_migrated_data_since_its_reinstallation_is_not_downgraded_again(
    patched: AptGuest, monkeypatch: pytest.MonkeyPatch, schema: str, version: str, misses_a_list: bool
) -> None:
    def show(of_app: str | None) -> None:
        schemas = {"/var/lib/other": "1", "/var/lib/app": of_app or ""}
        listing: Listing = {
            path: Folder(files={f"{path}/db": DataFile(inode=1, size=9, schema=its)}) for path, its in schemas.items()
        }
        monkeypatch.setattr(data_files, "read", lambda _context: listing if of_app else None)

    show("1")
    assert step(patched, "app").outcome == step(patched, restore="app").outcome == "ok"
    if misses_a_list:  # the earlier list then stays the one to compare with
        show(None)
        assert step(patched, "tls").outcome == "ok"
    show(schema)
    step(patched, "app")
    assert patched.version == version


@pytest.mark.parametrize("can_keep_state", [True, False])
@pytest.mark.parametrize("unread_at", ["", "downgrade"])
def test_an_unattended_step_downgrades_only_with_a_kept_state_or_a_copy(
    patched: AptGuest, monkeypatch: pytest.MonkeyPatch, unread_at: str, can_keep_state: bool
) -> None:
    step(patched, "app tls")
    patched.play.api = can_keep_state
    listing = {"/var/lib/app": Folder(files={"/var/lib/app/db": DataFile(inode=1, size=100)})}
    for name, packages, restore in [("app", "", "app"), ("tls", "", "tls"), ("downgrade", "app", "")]:
        found = None if name == unread_at else listing
        monkeypatch.setattr(data_files, "read", lambda _context, found=found: found)
        result = step(patched, packages, restore, is_unattended=True)
    assert (result.outcome, patched.version) == (
        ("ok", "1") if can_keep_state or not unread_at else ("unprotected", "2")
    )
